/** Settings for the HTTP port. src/features/http has the server behind it. */
import { custom, integer, size, yesNo } from './setting.ts';
import { AddressesCodec } from './settings-codec-lists.ts';

export const HTTP_SETTINGS = [
  integer('http-port', 0, 0, 65535, 'TCP port for HTTP: metrics, REST commands and the dashboard. 0 = none.', {
    implemented: true,
    opensSockets: true,
  }),
  custom('http-bind', new AddressesCodec(), '127.0.0.1 -::1', 'Addresses of the HTTP port, as in bind.', {
    implemented: true,
    opensSockets: true,
  }),
  yesNo('http-open-metrics', 'no', 'Show /metrics to everybody. no = to users who may run INFO.', {
    implemented: true,
  }),
  size('http-max-body', '16mb', 1024, 2 ** 29 - 1, 'Maximum size of the body of an HTTP request.', {
    implemented: true,
  }),
] as const;
