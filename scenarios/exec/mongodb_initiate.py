"""Does what `rs.initiate()` does in mongosh. Its argument is the address of one member."""

import sys
from typing import Any

from pymongo import MongoClient

members = [{"_id": number, "host": f"mongo{number}:27017"} for number in (1, 2, 3)]
# A member calls an election after 4 s without a primary. MongoDB's default is 10 s.
# A secondary keeps reporting its progress to a silent primary for 30 s. Meanwhile, the new primary learns of a majority
# only from the heartbeats, so these must come sooner than the clients' time-out. MongoDB's default is 2 s.
settings = {"electionTimeoutMillis": 4000, "heartbeatIntervalMillis": 300}
config = {"_id": "drill", "members": members, "settings": settings}
MongoClient[Any](sys.argv[1], directConnection=True).admin.command("replSetInitiate", config)
