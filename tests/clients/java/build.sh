#!/bin/sh
# Builds the library and the test application in build/java, unless nothing has changed. This needs Java 25 and Maven 3.10.
# Arguments go to Maven for the latter: -Dboot.version=VERSION selects another Spring Boot, and with it another HikariCP.
set -eu
cd "$(dirname "$0")/../../.."

# Several suites call this script, possibly at once, and none may replace a jar that another one's JVM has open.
mkdir -p build/java
exec 9>build/java/lock
flock 9

command -v mvn >/dev/null || { echo "$0: mvn is not in PATH; install Java 25 and Maven 3.10" >&2; exit 1; }

# The tests depend on the Makefile's version, so the library must have the same.
version=$(sed -n 's/^VERSION := //p' Makefile)

maven() {
        MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" mvn --batch-mode --quiet \
                -Dmaven.repo.local="$PWD/build/java/repository" -Dleasekeeper.version="$version" "$@"
}

inputs=$({
        echo "$PWD $version"
        printf '%s\n' "$@" | sed -n '/^-/p'
        find common/client/java/pom.xml common/client/java/src tests/clients/java/build.sh tests/clients/java/pom.xml tests/clients/java/src -type f \
                -exec sha256sum {} + | sort
} | sha256sum)
stamp=build/java/tests/inputs

if [ "$inputs" != "$(cat "$stamp" 2>/dev/null)" ]; then
        rm -f "$stamp"
        maven -f common/client/java/pom.xml -Doutput="$PWD/build/java/library" install
        maven -f tests/clients/java/pom.xml compiler:compile dependency:build-classpath dependency:copy "$@"
        echo "$inputs" >"$stamp"
elif printf '%s\n' "$@" | grep -q '^[^-]'; then
        maven -f tests/clients/java/pom.xml "$@"
fi
