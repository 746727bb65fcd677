# A first drill of this API: it loses no write during a failover. Fill in your two commands. The drill writes real
# data, which stays unless you add `cleanup` (docs/http.md).
#
#   firedrill plan FILE     shows what the drill would do
#   firedrill try FILE      sends each request without a fault, and shows its answer
#   firedrill run FILE      runs the drill, checks the results, and writes a report
name: NAME

target:
  external: {}

workload:
  rate: 20/s
WORKLOAD

faults:
  - at: 10s
    inject:
      switchover:
        steps:
          - run: [./start-failover]         # CHECK: your command that starts a failover
            until: [./failover-has-ended]   # CHECK: your command that succeeds after it

checks:
  - lost-writes
  - recovery: {within: 1m}
