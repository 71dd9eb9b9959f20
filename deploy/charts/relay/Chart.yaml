apiVersion: v2
name: relay
description: The relay through which vertices exchange messages, with Redis outside the chart
version: 0.3.1
appVersion: "0.3.1"
kubeVersion: ">=1.27.0-0"
