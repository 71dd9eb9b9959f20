"""Tests of the Helm charts. They render the charts, and contact no Kubernetes cluster."""
