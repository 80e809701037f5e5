/** The settings of the HTTP server. */
import type { NamesOf } from '../../config/setting.ts';
import { choice, custom, integer, size, yesNo } from '../../config/setting.ts';
import { AddressesCodec } from '../../config/settings-codec-lists.ts';

const OF_PORT = { implemented: true, listedBefore: 'replicaof' };

export const HTTP_SETTINGS = [
  integer('http-port', 0, 0, 65535, 'TCP port for HTTP: metrics, REST commands and the dashboard. 0 = none.', {
    ...OF_PORT,
    opensSockets: true,
  }),
  custom('http-bind', new AddressesCodec(), '127.0.0.1 -::1', 'Addresses that the HTTP port listens on, as in bind.', {
    ...OF_PORT,
    opensSockets: true,
  }),
  yesNo('http-tls', 'no', 'Serve HTTPS instead of HTTP on http-port, using tls-cert-file and tls-key-file.', {
    ...OF_PORT,
    atStart: true,
  }),
  choice(
    'http-tls-auth-clients',
    ['no', 'yes', 'optional'],
    'no',
    'Works like tls-auth-clients, for http-tls. Most browsers and probes have no certificate.',
    { ...OF_PORT, atStart: true },
  ),
  yesNo('http-open-metrics', 'no', 'Serve /metrics without authentication. no = only to users who may run INFO.', {
    implemented: true,
  }),
  size('http-max-body', '16mb', 1024, 2 ** 29 - 1, 'Maximum size of the body of an HTTP request.', {
    implemented: true,
  }),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof HTTP_SETTINGS> {}
}
