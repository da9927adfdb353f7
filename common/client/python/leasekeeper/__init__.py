"""Client for leasekeeperd. The modules sqlalchemy, psycopg and django of this package rotate the credentials of connection pools."""

from ._client import Client
from ._protocol import Error, Secret

__all__ = ["Client", "Error", "Secret"]
__version__ = "3.0.0"
