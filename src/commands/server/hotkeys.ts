/** HOTKEYS of Redis 8.6: the keys that take most time and traffic. */

import { ERR } from '../../engine/api/errors.ts';
import type { HotKeysOptions } from '../../engine/api/hot-keys.ts';
import type { Session } from '../../engine/api/session.ts';
import { unixMsOf } from '../../engine/stats/info-source.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const DEFAULT_COUNT = 10;
const MAX_COUNT = 64;
const LAST_SLOT = 16383;
const MAX_SECONDS = 1_000_000;

export function hotkeysStart({ server }: Session, args: Args, reply: ReplyWriter): void {
  const options = readOptions(args, server.settings.flag('cluster-enabled'));
  if (typeof options === 'string') return reply.error(options);
  if (server.hotKeys.isTracking) return reply.error('ERR hotkey tracking session already in progress');
  server.hotKeys.start(options);
  reply.ok();
}

/** Returns the options of HOTKEYS START, or the error. */
function readOptions(args: Args, isCluster: boolean): HotKeysOptions | string {
  const options = { byTime: false, byTraffic: false, count: DEFAULT_COUNT, ratio: 1, durationMs: Infinity };
  if (args.count < 4 || !args.equalsIgnoreCase(2, 'metrics')) return 'ERR METRICS parameter is required';
  const metrics = numberAt(args, 3);
  if (!(metrics > 0 && metrics <= 2)) return 'ERR METRICS count must be > 0 and <= 2';
  let i = 4;
  for (; i < args.count && i < 4 + metrics; i++) {
    const option = metricAt(args, i);
    if (option === null) break;
    if (options[option]) return `ERR METRICS ${option === 'byTime' ? 'CPU' : 'NET'} defined more than once!`;
    options[option] = true;
  }
  if (i === 4) return 'ERR METRICS no valid metrics passed. Supported: CPU|NET';
  if (i !== 4 + metrics) return 'ERR METRICS count does not match number of metric types provided';
  for (; i < args.count; i += 2) {
    if (i + 1 === args.count) return ERR.SYNTAX;
    const value = numberAt(args, i + 1);
    if (args.equalsIgnoreCase(i, 'count')) {
      if (!(value >= 1 && value <= MAX_COUNT)) return `ERR COUNT must be between 1 and ${MAX_COUNT}`;
      options.count = value;
    } else if (args.equalsIgnoreCase(i, 'sample')) {
      if (!(value >= 1)) return 'ERR SAMPLE ratio must be positive';
      options.ratio = value;
    } else if (args.equalsIgnoreCase(i, 'duration')) {
      if (!(value >= 1 && value <= MAX_SECONDS)) return `ERR DURATION must be between 1 and ${MAX_SECONDS}`;
      options.durationMs = value * 1000;
    } else if (args.equalsIgnoreCase(i, 'slots')) {
      return `ERR SLOTS parameter ${isCluster ? 'is not supported' : 'cannot be used in non-cluster mode'}`;
    } else {
      return ERR.SYNTAX;
    }
  }
  return options;
}

function numberAt(args: Args, index: number): number {
  return parseLong(args.buf, args.starts[index], args.ends[index]);
}

function metricAt(args: Args, index: number): 'byTime' | 'byTraffic' | null {
  if (args.equalsIgnoreCase(index, 'cpu')) return 'byTime';
  return args.equalsIgnoreCase(index, 'net') ? 'byTraffic' : null;
}

export function hotkeysStop({ server }: Session, _args: Args, reply: ReplyWriter): void {
  if (!server.hotKeys.isTracking) return reply.null();
  server.hotKeys.stop();
  reply.ok();
}

export function hotkeysReset({ server }: Session, _args: Args, reply: ReplyWriter): void {
  if (server.hotKeys.isTracking) return reply.error('ERR hotkey tracking session in progress, stop tracking first');
  server.hotKeys.forget();
  reply.ok();
}

export function hotkeysGet({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const report = server.hotKeys.report();
  if (report === null) return reply.null();
  const { byTime, byTraffic } = report;
  const ms = (micros: number) => Math.round(micros / 1000);
  const numbers: [string, number][] = [
    ['all-commands-all-slots-us', report.micros],
    ['net-bytes-all-commands-all-slots', report.netBytes],
    ['collection-start-time-unix-ms', unixMsOf(server, report.beganMs)],
    ['collection-duration-ms', report.durationMs],
  ];
  if (byTime) numbers.push(['total-cpu-time-user-ms', ms(report.user)], ['total-cpu-time-sys-ms', ms(report.system)]);
  if (byTraffic) numbers.push(['total-net-bytes', report.sampledNetBytes]);
  reply.array(1);
  reply.map(3 + numbers.length + Number(byTime) + Number(byTraffic));
  reply.bulkText('tracking-active');
  reply.integer(Number(report.isTracking));
  reply.bulkText('sample-ratio');
  reply.integer(report.ratio);
  reply.bulkText('selected-slots');
  reply.array(1);
  reply.array(2);
  reply.integer(0);
  reply.integer(LAST_SLOT);
  for (const [name, number] of numbers) {
    reply.bulkText(name);
    reply.integer(Math.round(number));
  }
  for (const [isShown, name, keys] of [
    [byTime, 'by-cpu-time-us', report.dearest],
    [byTraffic, 'by-net-bytes', report.busiest],
  ] as const) {
    if (!isShown) continue;
    reply.bulkText(name);
    reply.array(keys.length * 2);
    for (const key of keys) {
      reply.bulkText(key.name);
      reply.integer(Math.round(key.sum));
    }
  }
}

export const HOTKEYS_HELP = [
  'START METRICS <count> [CPU] [NET] [COUNT <keys>] [DURATION <seconds>]',
  '      [SAMPLE <ratio>]',
  '    Begin to track the keys that take most time (CPU) or traffic (NET).',
  'STOP',
  '    End the tracking; its results are kept.',
  'GET',
  '    The results.',
  'RESET',
  '    Forget them.',
];
