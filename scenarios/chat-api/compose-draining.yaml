# Addition to compose.yaml: after SIGTERM, the API servers work until HAProxy has seen their health checks fail.
version: "2.4"
services:
  api1: {environment: {DRAIN_SECONDS: "5"}}
  api2: {environment: {DRAIN_SECONDS: "5"}}
