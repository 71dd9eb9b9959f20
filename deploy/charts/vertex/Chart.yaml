apiVersion: v2
name: vertex
description: One party's MPC node, with PostgreSQL and Redis outside the chart
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.27.0-0"
