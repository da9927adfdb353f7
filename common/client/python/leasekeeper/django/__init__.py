"""Django database backends that log in with a secret. In settings.py:

    DATABASES = {"default": {"ENGINE": "leasekeeper.django.postgresql", "NAME": "notes", "LEASEKEEPER": {"secret": "db"}}}

The other engine is leasekeeper.django.mysql. LEASEKEEPER also takes the arguments of leasekeeper.Client.
"""
