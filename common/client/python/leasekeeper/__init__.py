"""Client for leasekeeperd. To rotate the credentials of a connection pool, see leasekeeper.sqlalchemy."""

from ._client import Client
from ._protocol import Error, Secret

__all__ = ["Client", "Error", "Secret"]
