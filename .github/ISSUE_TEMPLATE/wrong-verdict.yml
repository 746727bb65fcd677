name: Wrong verdict
description: A broken system passed, a healthy one failed, or a drill with enough evidence had no verdict.
labels: [wrong verdict]
body:
  - type: dropdown
    id: kind
    attributes:
      label: What went wrong?
      options:
        - A broken system passed
        - A healthy system failed
        - A drill failed for the wrong reason
        - A drill was inconclusive without need
    validations:
      required: true
  - type: textarea
    id: truth
    attributes:
      label: What really happened, and how do you know?
      description: Name evidence that does not come from firedrill, such as your system's log, its data, or another client.
    validations:
      required: true
  - type: textarea
    id: output
    attributes:
      label: The output of `firedrill check RUN`
      description: RUN is the run's folder in `reports`. The command judges the record again, and changes no system.
      render: text
    validations:
      required: true
  - type: textarea
    id: run
    attributes:
      label: The run's folder
      description: >-
        Attach it as a zip file, so that we can judge it again. It has the scenario and your nodes' logs. firedrill removes
        the secrets that it knows, so look for others first. If you cannot share the folder, paste the scenario.
  - type: input
    id: version
    attributes:
      label: The output of `firedrill --version`
    validations:
      required: true
  - type: textarea
    id: system
    attributes:
      label: Your system, and where it runs
      placeholder: PostgreSQL 17 with Patroni, in Docker 28 on Ubuntu 24.04, on a CI runner with 2 cores
