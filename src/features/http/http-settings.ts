/** The settings of the HTTP server. Its port and addresses are in src/config/settings-shared.ts, because the core listens. */
import type { NamesOf } from '../../config/setting.ts';
import { size, yesNo } from '../../config/setting.ts';

export const HTTP_SETTINGS = [
  yesNo('http-open-metrics', 'no', 'Show /metrics to everybody. no = to users who may run INFO.', {
    implemented: true,
  }),
  size('http-max-body', '16mb', 1024, 2 ** 29 - 1, 'Maximum size of the body of an HTTP request.', {
    implemented: true,
  }),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof HTTP_SETTINGS> {}
}
