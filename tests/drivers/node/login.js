// Logs in and prints its roles; `logins` in ../run explains the arguments.
'use strict';
const { readFileSync } = require('fs');
const cassandra = require('cassandra-driver');

const [host, port, password, authority, certificate] = process.argv.slice(2);
const options = { contactPoints: [`${host}:${port}`], localDataCenter: 'datacenter1' };
if (password) options.credentials = { username: 'bob', password };
if (authority) options.sslOptions = { ca: readFileSync(`${authority}.pem`), rejectUnauthorized: true };
if (certificate) Object.assign(options.sslOptions, { cert: readFileSync(`${certificate}.pem`), key: readFileSync(`${certificate}.key`) });
const client = new cassandra.Client(options);
client.execute('LIST ROLES')
  .then(({ rows }) => rows.forEach((row) => console.log(row.role)))
  .finally(() => client.shutdown());
