apiVersion: v2
name: driftless
description: A replicated key-value store that speaks the Redis protocol and loses no acknowledged write
type: application
version: 0.8.0
appVersion: 0.8.0
# Pods are numbered from 1, read their number from a label, and pause before they stop.
kubeVersion: ">=1.31.0-0"
