"""Exits with 0 if each paid order has exactly one charge: check_books.py SHOP_ADDRESS PAYMENTS_ADDRESS."""

import json
import sys
import urllib.request
from collections import Counter

direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
orders, charges = (json.load(direct.open(f"http://{address}/", timeout=5)) for address in sys.argv[1:])
counts = Counter(charges.values())
wrong = [order for order, state in orders.items() if state != "paid" or counts[order] != 1]
if wrong:
    first = wrong[0]
    sys.exit(f"{len(wrong)} of {len(orders)} orders are wrong; {first} is {orders[first]} with {counts[first]} charges")
