apiVersion: v2
name: messina
description: A database compatible with Apache Cassandra and ScyllaDB drivers
type: application
version: 0.6.0
appVersion: 0.6.0
keywords: [database, cassandra, scylladb, cql]
