#!/bin/sh
# restore.sh BACKUPS DATA: puts the latest snapshot where Redis loads it.
cp "$1/dump.rdb" "$2/dump.rdb"
