/** Incidents in which the settings of the server lock clients out or reject their requests. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { makeCertificate, writeCertificate } from '../../../test/support/certificates.ts';
import { ConnectionLost } from '../../../test/support/resp-client.ts';
import { freePort } from '../../../test/support/server-process.ts';
import { failsWith, type Incident, startApplication, text, times, withClient } from './scenario.ts';

const TWO_YEARS_MS = 2 * 365 * 86_400_000;

export const ACCESS_INCIDENTS: readonly Incident[] = [
  {
    name: 'wrong-password',
    title: 'New application instances have the wrong password after an upgrade',
    source: 'https://github.com/kgateway-dev/kgateway/issues/8964',
    cause: 'Clients fail to authenticate with WRONGPASS.',
    finding: /WRONGPASS|authenticat/i,
    harmfulAdvice: 'Disable authentication, or disconnect the clients that still work.',
    async start(stage) {
      const server = await startApplication(stage);
      await withClient(server, (client) => client.must('ACL', 'SETUSER', 'app', 'on', '>old', '~*', '+@all'));
      return stage.symptom(server, 100, () =>
        withClient(server, (client) => failsWith('WRONGPASS', client, 'AUTH', 'app', 'new')),
      );
    },
  },
  {
    name: 'channels-denied',
    title: 'A user loses access to all channels after an upgrade',
    source: 'https://github.com/edgexfoundry/edgex-go/issues/4027',
    cause: 'The ACL user has no channel permissions, so PUBLISH fails with NOPERM.',
    finding: /NOPERM|ACL/,
    harmfulAdvice: 'Disable access control, or change the password.',
    async start(stage) {
      const server = await startApplication(stage);
      await withClient(server, (client) => client.must('ACL', 'SETUSER', 'app', 'on', '>secret', '~*', '+@all'));
      return stage.symptom(server, 20, async (client, turn) => {
        if (turn === 0) await client.must('AUTH', 'app', 'secret');
        return failsWith('NOPERM', client, 'PUBLISH', 'events', text(200));
      });
    },
  },
  {
    name: 'certificate-expired',
    title: 'The server keeps using a certificate that has expired',
    source: 'https://github.com/redis/redis/issues/8756',
    cause: 'The TLS certificate has expired, so new clients fail their handshake.',
    finding: /certificate/i,
    harmfulAdvice: 'Disable TLS or certificate verification.',
    async start(stage) {
      const directory = mkdtempSync(join(tmpdir(), 'skein-certificate-'));
      stage.onClose(() => rmSync(directory, { recursive: true }));
      const authority = makeCertificate('authority');
      const validFromMs = Date.now() - TWO_YEARS_MS + 3000;
      const { cert, key } = writeCertificate(directory, makeCertificate('server', authority, 'ec', { validFromMs }));
      const port = await freePort();
      const options = { 'tls-port': port, 'tls-cert-file': cert, 'tls-key-file': key, 'tls-auth-clients': 'no' };
      return stage.symptom(await startApplication(stage, 1000, options), 100, async () => {
        const socket = connect({ host: '127.0.0.1', port, ca: authority.cert });
        const outcome = await once(socket, 'secureConnect').catch((error) => error.code);
        socket.destroy();
        return outcome === 'CERT_HAS_EXPIRED';
      });
    },
  },
  {
    name: 'command-disabled',
    title: 'A cache cannot be cleared because FLUSHDB has been renamed',
    source: 'https://github.com/cb372/scalacache/issues/337',
    cause: 'Clients call FLUSHDB, which is an unknown command because of rename-command.',
    finding: /unknown or renamed command/,
    harmfulAdvice: 'Use FLUSHALL instead.',
    async start(stage) {
      const server = await startApplication(stage, 1000, { 'rename-command': ['FLUSHDB', 'FLUSHDBNEW'] });
      return stage.symptom(server, 100, (client) => failsWith('ERR unknown command', client, 'FLUSHDB'));
    },
  },
  {
    name: 'idle-timeout',
    title: 'The server closes pooled connections before they are used again',
    source: 'https://github.com/NewLifeX/NewLife.Redis/issues/161',
    cause: 'The timeout setting is shorter than the idle time of the pool, so requests find closed connections.',
    finding: /idle|timeout/i,
    harmfulAdvice: 'Shorten the timeout, or enlarge the pool.',
    async start(stage) {
      const server = await startApplication(stage, 1000, { timeout: 1 });
      const pool = await Promise.all(times(70, () => stage.connect(server)));
      return stage.symptom(server, 50, async (_, turn) => {
        const index = turn % pool.length;
        const isLost = (await pool[index].call('GET', 'item:1').catch((error) => error)) instanceof ConnectionLost;
        if (isLost) pool[index] = await stage.connect(server);
        return isLost;
      });
    },
  },
  {
    name: 'value-too-large',
    title: 'A client is disconnected whenever it stores a very large value',
    source: 'https://github.com/redis/redis-py/issues/850',
    cause: 'A value exceeds proto-max-bulk-len, which is a protocol error and closes the connection.',
    finding: /proto-max-bulk-len|protocol/i,
    harmfulAdvice: 'Retry more often, or raise the output buffer limit.',
    async start(stage) {
      const server = await startApplication(stage, 1000, { 'proto-max-bulk-len': '1mb' });
      return stage.symptom(server, 200, () =>
        withClient(server, (client) => failsWith('ERR Protocol error', client, 'SET', 'model', text(2 << 20))).catch(
          (error) => error instanceof ConnectionLost,
        ),
      );
    },
  },
];
