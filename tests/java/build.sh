#!/bin/sh
# Installs a JDK and Maven if they are missing, then builds the library and the test application in build/java. Arguments go to
# Maven for the latter: -Dboot.version=VERSION selects another Spring Boot, and with it another HikariCP.
set -eu
cd "$(dirname "$0")/../.."

command -v javac >/dev/null || tests/tools/install.sh default-jdk-headless
command -v mvn >/dev/null || tests/tools/install.sh maven

maven() {
        MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}" mvn --batch-mode --quiet -Dmaven.repo.local="$PWD/build/java/repository" "$@"
}

# The tests depend on the Makefile's version, so the library must have the same.
version=$(sed -n 's/^VERSION := //p' Makefile)
maven -f common/client/java/pom.xml install
maven -f tests/java/pom.xml -Dleasekeeper.version="$version" compiler:compile dependency:build-classpath "$@"
