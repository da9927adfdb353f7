# Images that know nothing about Leasekeeper, for the tests of the sidecar.
ARG BASE_IMAGE=debian:bookworm-slim

FROM ${BASE_IMAGE} AS packages
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        apache2 libapache2-mod-php wordpress prometheus-mysqld-exporter >/dev/null
RUN apt-get install -y -qq busybox-static >/dev/null && touch /empty

# Like the common WordPress image, it starts as root, serves as www-data, and reads its *_FILE variables for each request.
FROM packages AS wordpress
COPY config-default.php /etc/wordpress/
RUN sed -i 's,/var/www/html,/usr/share/wordpress,' /etc/apache2/sites-available/000-default.conf
CMD ["sh", "-c", ". /etc/apache2/envvars && rm -f $APACHE_PID_FILE && exec apache2 -DFOREGROUND"]

FROM packages AS exporter
USER nobody
ENTRYPOINT ["prometheus-mysqld-exporter"]

FROM scratch AS busybox
COPY --from=packages /bin/busybox /bin/sh

FROM scratch AS empty
COPY --from=packages /empty /

# The test mounts the application, as a developer's project does.
FROM ${BASE_IMAGE} AS gunicorn
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        gunicorn python3-pymysql >/dev/null
USER nobody
WORKDIR /code

# These contain their program and name its command, as a released image does.
FROM gunicorn AS worker
COPY --chown=nobody:nogroup app.py worker.py ./
ENTRYPOINT ["python3", "-u"]
CMD ["worker.py", "$literal"]

FROM worker AS graceful
STOPSIGNAL 2

# Its entry point tells the program which database to use, as those of many released images do.
FROM worker AS wrapped
ENTRYPOINT ["sh", "-c", "export DATABASE_URL=mysql://$DB_USER@$DB_HOST/myapp && exec \"$@\"", "sh"]
CMD ["python3", "-u", "worker.py"]

FROM gunicorn AS server
COPY --chown=nobody:nogroup app.py ./
ENV PORT=8000
EXPOSE 8000
CMD exec gunicorn --bind 0.0.0.0:$PORT app:app

FROM ${BASE_IMAGE} AS redmine
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        dbconfig-no-thanks redmine redmine-mysql ruby-webrick >/dev/null
WORKDIR /usr/share/redmine
COPY redmine-entrypoint.sh /docker-entrypoint.sh
# Debian reads the configuration from /etc. The common image has it in config/.
RUN rm config/database.yml && ln -sf "$PWD/config/database.yml" /etc/redmine/default/database.yml && \
    echo 'gem "webrick"' >>Gemfile
ENV RAILS_ENV=production SCHEMA=/dev/null PATH=/usr/share/redmine/bin:/usr/sbin:/usr/bin
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["rails", "server", "-b", "0.0.0.0"]
