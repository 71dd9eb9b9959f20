apiVersion: v2
name: relay
description: The relay through which vertices exchange messages, with Redis outside the chart
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.27.0-0"
