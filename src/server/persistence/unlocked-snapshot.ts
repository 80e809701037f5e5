/**
 * A server without persistence locks its RDB file only when it first writes it. Until then another program, such as
 * `skein restore` in another container, can put a file there whose data the server does not have.
 */
import { join } from 'node:path';
import { hasNoDirectory } from './data-directory.ts';
import { claimsOf } from './directory-claim.ts';
import type { PersistenceDeps } from './snapshots.ts';

/** Makes the server rename such a file instead of overwriting it. Call it on the acceptor, before loading. */
export function guardUnlockedSnapshot({ host, settings, log }: PersistenceDeps): void {
  const [claims, { files }, name] = [claimsOf(host), host, settings.path('dbfilename')];
  if (claims.pathOf('snapshot') !== '' || name === '' || hasNoDirectory(settings)) return;
  const path = join(settings.path('dir'), name);
  const loaded = files.identity(path);
  claims.beforeFirstClaim(path, () => {
    if ([loaded, ''].includes(files.identity(path)) || !files.status(path).isFile()) return;
    const kept = `${path}.before-save-${host.clock.wallMs()}`;
    files.rename(path, kept);
    log.line('warning', `Another program has written ${path} since this server started. It is kept as ${kept}.`);
  });
}
