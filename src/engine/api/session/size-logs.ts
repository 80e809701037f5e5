/**
 * The COMMANDLOG logs of large requests and large replies, analogous to SLOWLOG for slow commands. CommandTiming
 * reports only the calls that could reach a threshold, so commands of ordinary size have no overhead.
 */
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Args } from '../../../resp/args.ts';
import { type SlowLog, type SlowLogClient, slowLogLimits } from '../../stats/slow-log.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import { isSecretArgument } from '../spec/secret-arguments.ts';

const SETTINGS = {
  request: { from: 'commandlog-request-larger-than', max: 'commandlog-large-request-max-len' },
  reply: { from: 'commandlog-reply-larger-than', max: 'commandlog-large-reply-max-len' },
} as const;

/** Adds requests and replies that reach their size limits to the two logs. */
export class SizeLogs {
  readonly requests: SlowLog;
  readonly replies: SlowLog;
  private readonly settings: SettingsStore;
  private readonly nowMs: () => number;

  constructor(requests: SlowLog, replies: SlowLog, settings: SettingsStore, nowMs: () => number) {
    this.requests = requests;
    this.replies = replies;
    this.settings = settings;
    this.nowMs = nowMs;
  }

  /** Records a request of `bytes` bytes if it is large. */
  recordRequest(command: CommandInfo, args: Args, bytes: number, client: SlowLogClient): void {
    this.record(this.requests, 'request', command, args, bytes, client);
  }

  recordReply(command: CommandInfo, args: Args, bytes: number, client: SlowLogClient): void {
    this.record(this.replies, 'reply', command, args, bytes, client);
  }

  private record(
    log: SlowLog,
    what: 'request' | 'reply',
    command: CommandInfo,
    args: Args,
    bytes: number,
    client: SlowLogClient,
  ): void {
    if (bytes < loggedFrom(this.settings, what)) return;
    const limits = slowLogLimits(this.settings, SETTINGS[what].max);
    log.add(args, (arg) => isSecretArgument(command, args, arg), bytes, this.nowMs(), client, limits);
  }
}

/** Returns the min size of the requests or replies that are recorded, in bytes, or Infinity if none are. */
export function loggedFrom(settings: SettingsStore, what: 'request' | 'reply'): number {
  const bytes = settings.number(SETTINGS[what].from);
  return bytes < 0 ? Number.POSITIVE_INFINITY : bytes;
}
