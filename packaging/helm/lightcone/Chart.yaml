apiVersion: v2
name: lightcone
description: One node of Lightcone, a multi-region database for PostgreSQL and Redis clients
type: application
version: 0.1.0
appVersion: "0.1.0"
# A load balancer with both TCP and UDP ports needs 1.26.
kubeVersion: ">=1.26.0-0"
