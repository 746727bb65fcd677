#!/bin/sh
# backup.sh BACKUPS HOST PORT: saves a snapshot of a Redis server.
set -eu
redis-cli -h "$2" -p "$3" --rdb "$1/dump.part"
mv "$1/dump.part" "$1/dump.rdb"
