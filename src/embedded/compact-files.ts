/**
 * Rewrites the AOF when a server opens or closes its directory. The periodic tasks cannot keep the files of a
 * command-line program small, because the program ends before they start, or before their rewrite has finished.
 *
 * A flush makes the files far larger than the data, but they are then its only undo (`skein restore --before-flush`).
 * So files with a flush wait for the rewrite that a running server would start, and `close()` never rewrites them.
 */
import { settingByName } from '../config/settings-table.ts';
import { SAVE } from '../engine/stats/save-state.ts';
import { pause } from '../env/pauses.ts';
import { isSystemError } from '../env/thrown.ts';
import type { Acceptor } from '../server/main/acceptor.ts';
import { writeOutJournals } from '../server/persistence/journal-write-out.ts';
import { DamageError } from '../storage/files/damage.ts';
import { recordedFlushes } from '../storage/files/recorded-flushes.ts';
import { LOADING_BITS } from '../storage/shard/shared-memory.ts';
import type { ClockEffects } from './clock-effects.ts';
import type { EmbeddedHost } from './embedded-host.ts';

const MIN_SIZE = 'auto-aof-rewrite-min-size';
/** Replaces the default of MIN_SIZE, which is high so that a running server does not rewrite all the time. */
const MIN_BYTES = 2 ** 20;
/** The files are rewritten if they are this many times as large as the data in memory. */
const MAX_SIZE_RATIO = 2;
const POLL_MS = 2;

type Moment = 'open' | 'close';

/**
 * Waits for a running rewrite, and then runs another if the files are too large. A failed rewrite is logged and loses
 * nothing. Never rejects, and also resolves if the server stops.
 */
export async function compactFiles(
  host: EmbeddedHost,
  acceptor: Acceptor,
  effects: ClockEffects,
  moment: Moment,
): Promise<void> {
  await Promise.race([compact(host, acceptor, effects, moment).catch(host.fail), host.closed.catch(() => {})]);
}

async function compact(host: EmbeddedHost, acceptor: Acceptor, effects: ClockEffects, moment: Moment): Promise<void> {
  const { settings, saving, saves, access, shutdown, dataFiles } = acceptor;
  const minSize = settings.number(MIN_SIZE);
  const minBytes = minSize === settingByName(MIN_SIZE)!.defaultValue ? MIN_BYTES : minSize;
  const mayRewrite = (): boolean =>
    !host.hasEnded &&
    !shutdown.hasBegun &&
    (access.stateBits() & LOADING_BITS) === 0 &&
    dataFiles.control.state === 0 &&
    saving.rewritableBytes() > minBytes;
  // Expired keys would otherwise count as data, and be copied to the new base.
  if (mayRewrite()) await effects.removeExpired();
  while (!host.hasEnded && saves[SAVE.rewriteBegunMs] !== 0) await pause(POLL_MS);
  if (!mayRewrite()) return;
  const isDue = saving.isRewriteDue();
  if (!isDue && saving.rewritableBytes() <= MAX_SIZE_RATIO * access.liveBytes()) return;
  if ((isDue && moment === 'open') || !mayHaveFlush(host, acceptor)) await saving.rewrite(null);
}

/** Reads the files of one shard, because a flush is recorded in all. */
function mayHaveFlush(host: EmbeddedHost, { dataFiles, log }: Acceptor): boolean {
  if (!writeOutJournals(host, dataFiles.deps.memory)) return true;
  try {
    return recordedFlushes(host.files, dataFiles.filesOf(0)).length > 0;
  } catch (error) {
    if (!(error instanceof DamageError) && !isSystemError(error)) throw error;
    log.line('warning', `The AOF is not rewritten, because it cannot be read: ${error.message}`);
    return true;
  }
}
