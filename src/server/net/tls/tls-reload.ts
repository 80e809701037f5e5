/** Implements tls-auto-reload-interval: new connections use renewed certificates without a CONFIG SET. */
import { X509Certificate } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { servesTls } from '../../../config/listeners.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { settingByName } from '../../../config/settings-table.ts';
import type { Log } from '../../../engine/stats/log.ts';
import type { Clock } from '../../../env/clock.ts';
import { RealDate } from '../../../env/real-time.ts';
import { readTlsMaterial, TLS_MATERIAL, type TlsMaterial, TlsSettingsError } from './tls-material.ts';
import type { TlsStore } from './tls-store.ts';

export interface TlsReloadDeps {
  settings: SettingsStore;
  store: TlsStore;
  log: Pick<Log, 'line'>;
  clock: Pick<Clock, 'wallMs'>;
}

/**
 * Polls the files named by the `tls-*` settings, and reloads them when they change. If the files are invalid, such as a
 * new certificate with the old key, the previous material stays in use.
 */
export class TlsReload {
  private readonly deps: TlsReloadDeps;
  private checkedMs = Number.NEGATIVE_INFINITY;
  /**
   * The files' metadata at the last successful load. Validating the files is expensive, so it is done only when this
   * changes.
   */
  private usedStamp = '';
  private lastError = '';

  constructor(deps: TlsReloadDeps) {
    this.deps = deps;
  }

  /** Looks at the files if the interval has passed. `nowMs` is the monotonic time. */
  tick(nowMs: number): void {
    const { settings, log } = this.deps;
    const intervalMs = settings.number('tls-auto-reload-interval') * 1000;
    if (intervalMs === 0 || !servesTls(settings) || nowMs - this.checkedMs < intervalMs) return;
    this.checkedMs = nowMs;
    const stamp = filesStamp(settings);
    if (stamp === this.usedStamp) return;
    try {
      this.reload();
      this.usedStamp = stamp;
      this.lastError = '';
    } catch (error) {
      if (!(error instanceof TlsSettingsError)) throw error;
      if (error.message !== this.lastError)
        log.line('warning', `TLS reload failed, keeping the old certificates: ${error.message}`);
      this.lastError = error.message;
    }
  }

  /** Reads the files and stores the material if it has changed. Throws TlsSettingsError. */
  private reload(): void {
    const { settings, store, log, clock } = this.deps;
    let epoch: number;
    // Repeat if the settings changed meanwhile: a CONFIG SET on another thread may have stored newer material, which
    // must not be lost.
    do {
      epoch = settings.epoch;
      const material = readTlsMaterial(settings);
      const { ticketKeys: _, sslTicketKeys: __, ...inUse } = store.read();
      if (JSON.stringify(material) === JSON.stringify(inUse)) continue;
      checkDates(material, clock.wallMs());
      store.put(material);
      log.line('notice', 'TLS certificates have been reloaded');
    } while (epoch !== settings.epoch);
    // Signal a settings change, which makes the links between nodes read their certificates again.
    settings.touch();
  }
}

function checkDates({ cert }: TlsMaterial, nowMs: number): void {
  const { validFrom, validTo } = new X509Certificate(cert!);
  if (nowMs < RealDate.parse(validFrom) || nowMs > RealDate.parse(validTo))
    throw new TlsSettingsError(`The new certificate is valid from ${validFrom} to ${validTo}, but not now`);
}

/** Returns a string that changes whenever one of the TLS files changes, following symbolic links. */
function filesStamp(settings: SettingsStore): string {
  const paths = TLS_MATERIAL.filter((name) => settingByName(name)?.namesFile).map((name) => settings.path(name));
  return paths.map((path) => (path === '' ? '' : stampOf(path, true))).join();
}

function stampOf(path: string, entersDirectory: boolean): string {
  try {
    const stats = statSync(path);
    if (!entersDirectory || !stats.isDirectory()) return `${stats.ino} ${stats.size} ${stats.ctimeMs}`;
    return readdirSync(path)
      .map((name) => `${name} ${stampOf(join(path, name), false)}`)
      .join();
  } catch (error) {
    // Use the error as the stamp. It is reported when the file is read.
    return (error as Error).message;
  }
}
