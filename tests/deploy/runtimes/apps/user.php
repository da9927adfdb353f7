<?php echo getenv("DB_USER");
