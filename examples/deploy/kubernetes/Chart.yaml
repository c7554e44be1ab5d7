apiVersion: v2
name: halod
description: Real-time messages to browsers, from nodes that find each other by gossip
type: application
version: 2.0.0
appVersion: 2.0.0
kubeVersion: '>=1.30.0-0'
