"""The Django backend for MySQL and MariaDB."""
