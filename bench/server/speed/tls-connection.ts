/** Connection options for redis-benchmark, for a server that may have been started with `tlsOptions`. */
import type { Options } from '../../../test/support/server-process.ts';
import { FILES } from '../../../test/support/tls-server.ts';
import type { Contender } from '../../support/compare-servers.ts';

export interface Served extends Contender {
  readonly options: Options;
}

/** Returns the options of redis-benchmark for the TLS port, or none if the server has no such port. */
export function connectionOf({ options }: Served): string[] {
  const { authority, client } = FILES;
  if (options['tls-port'] === undefined) return [];
  const secrets = ['--cacert', authority.cert, '--cert', client.cert, '--key', client.key];
  return ['-p', String(options['tls-port']), '--tls', ...secrets];
}
