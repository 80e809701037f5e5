/**
 * Takes two samples of a running server. It changes no data and no setting. A server has one HOTKEYS session: the
 * watcher only reads an existing session, and otherwise starts its own and removes it afterwards.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { type HotKeysSession, parseHotKeys } from '../../diagnosis/hot-key-shares.ts';
import type { ServerSample } from '../../diagnosis/interval.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import type { ServerLink } from '../cli/server-link.ts';
import { ask, askInfo, infoFields, ReplyError, withTimeout } from './server-questions.ts';

/** A sample with the text of its INFO reply. */
type Sample = ServerSample & { readonly text: string };

export interface Observation {
  readonly before: Sample;
  readonly after: Sample;
  /** Sentences about what the watcher could not see or do. */
  readonly notes: readonly string[];
}

/**
 * The HOTKEYS sampling ratio. At this ratio or above, Skein tracks only the calls that it times anyway, so tracking
 * adds no load.
 */
const SAMPLE_RATIO = 256;
/** If sampling would yield fewer samples than this, every call is tracked instead. */
const MIN_SAMPLES = 400;
/** If the watcher is killed, its session stops this long after the planned end. */
const GRACE_SECONDS = 60;
/** Half of the lowest value of the setting `timeout`. */
const KEEPALIVE_MS = 500;

const plainValue = (reply: Reply): unknown => (reply.kind === 'array' ? reply.items.map(plainValue) : reply.text);

/** The watcher's use of HOTKEYS. Error replies become notes, because INFO alone still gives a result. */
class KeyTracking {
  readonly notes: string[] = [];
  private readonly link: ServerLink;
  private isReadable = true;
  private ownStartMs: number | undefined;

  constructor(link: ServerLink) {
    this.link = link;
  }

  async read(): Promise<HotKeysSession | null> {
    const reply = this.isReadable ? await this.send('GET') : null;
    this.isReadable = reply !== null;
    return reply && parseHotKeys(plainValue(reply));
  }

  /** Starts a session unless there is one. `rate` is the server's number of commands per second. */
  async start(seconds: number, rate: number): Promise<void> {
    const existing = await this.read();
    if (existing?.isActive === false)
      this.notes.push(
        'Keys were not tracked, to keep the results of an earlier HOTKEYS session. HOTKEYS RESET discards them.',
      );
    // RESET has no effect here. It checks that this user will be allowed to remove the session.
    if (existing !== null || !this.isReadable || !(await this.send('RESET'))) return;
    const ratio = rate * seconds >= MIN_SAMPLES * SAMPLE_RATIO ? SAMPLE_RATIO : 1;
    const duration = Math.ceil(seconds) + GRACE_SECONDS;
    if (await this.send(`START METRICS 2 CPU NET COUNT 64 SAMPLE ${ratio} DURATION ${duration}`))
      this.ownStartMs = (await this.read())?.startMs;
  }

  /** Removes the watcher's session, unless an operator has replaced it. */
  async finish(): Promise<void> {
    if (this.ownStartMs === undefined || (await this.read())?.startMs !== this.ownStartMs) return;
    const failure = 'The HOTKEYS session was not removed';
    if (await this.send('STOP', failure)) await this.send('RESET', failure);
  }

  private async send(line: string, failure = 'Keys were not tracked'): Promise<Reply | null> {
    try {
      return await ask(this.link, 'HOTKEYS', ...line.split(' '));
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error;
      this.notes.push(`${failure}. ${error.message}`);
      return null;
    }
  }
}

async function takeSample(link: ServerLink): Promise<Omit<Sample, 'hotKeys'>> {
  const { text } = await ask(link, 'INFO', 'all');
  const info = infoFields(text);
  return { text, info, clients: Number(info.get('connected_clients')) - 1 };
}

/** Waits for `work`, and meanwhile keeps the server or a proxy from closing the link as idle. */
async function withKeepalive(link: ServerLink, work: Promise<unknown>): Promise<void> {
  const isDone = work.then(() => true);
  while (!(await Promise.race([isDone, pause(KEEPALIVE_MS, false, { ref: false })]))) {
    // The user may lack the permission for PING. An error reply needs no handling, because the next sample counts it.
    link.send(['INFO', 'none']);
    await withTimeout(link.next());
  }
}

/** Samples the server before and after `during`, which should take about `seconds`. Throws if INFO is refused. */
export async function watch(link: ServerLink, seconds: number, during: () => Promise<unknown>): Promise<Observation> {
  const tracking = new KeyTracking(link);
  await tracking.start(seconds, Number((await askInfo(link, 'stats')).get('instantaneous_ops_per_sec')));
  try {
    // HOTKEYS GET runs outside the interval of INFO, so its replies do not count as traffic of the workload.
    const before = { hotKeys: await tracking.read(), ...(await takeSample(link)) };
    await withKeepalive(link, during());
    const after = { ...(await takeSample(link)), hotKeys: await tracking.read() };
    return { before, after, notes: tracking.notes };
  } finally {
    await tracking.finish();
  }
}
