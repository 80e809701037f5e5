apiVersion: v2
name: skein
description: Skein, a Redis-compatible server
type: application
version: 0.1.0
appVersion: 0.1.0
