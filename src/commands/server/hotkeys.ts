/** HOTKEYS (Redis 8.6), which tracks the keys that consume the most CPU time and network traffic. */

import { ERR } from '../../engine/api/errors.ts';
import { longAt } from '../../engine/api/integer-arguments.ts';
import type { HotKeysOptions, HotKeysReport } from '../../engine/api/session/hot-keys.ts';
import type { LocalSlots } from '../../engine/api/session/placement.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { unixMsOf } from '../../engine/stats/info-source.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { SLOTS } from '../../storage/keyspace/slot.ts';

const DEFAULT_COUNT = 10;
const MAX_COUNT = 64;
const MAX_SECONDS = 1_000_000;
const DEFAULTS = { byTime: false, byTraffic: false, count: DEFAULT_COUNT, ratio: 1, durationMs: Infinity, slots: null };

/** Runs HOTKEYS START. It replies with an error if keys are being tracked already. */
export function hotkeysStart({ server }: Session, args: Args, reply: ReplyWriter): void {
  const options = readOptions(args, server.placement?.localSlots() ?? null);
  if (typeof options === 'string') return reply.error(options);
  if (server.hotKeys.isTracking) return reply.error('ERR hotkey tracking session already in progress');
  server.hotKeys.start(options);
  reply.ok();
}

/**
 * Parses the options of HOTKEYS START, or returns an error message. `local` is null unless keys are distributed over
 * nodes by slot.
 */
function readOptions(args: Args, local: LocalSlots | null): HotKeysOptions | string {
  const options: HotKeysOptions = { ...DEFAULTS };
  if (args.count < 4 || !args.equalsIgnoreCase(2, 'metrics')) return 'ERR METRICS parameter is required';
  const metrics = longAt(args, 3);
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
    const value = longAt(args, i + 1);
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
      if (local === null) return 'ERR SLOTS parameter cannot be used in non-cluster mode';
      if (options.slots !== null) return 'ERR SLOTS parameter already specified';
      const slots = readSlots(args, i + 2, value, local);
      if (typeof slots === 'string') return slots;
      options.slots = slots;
      i += value;
    } else {
      return ERR.SYNTAX;
    }
  }
  return options;
}

/**
 * Parses `count` slot numbers starting at argument `first`. Returns an array with one flag per slot, or an error
 * message.
 */
function readSlots(args: Args, first: number, count: number, local: LocalSlots): Uint8Array | string {
  if (!(count >= 1 && count <= SLOTS)) return `ERR SLOTS count must be between 1 and ${SLOTS}`;
  if (first + count > args.count) return 'ERR not enough slot numbers provided';
  const slots = new Uint8Array(SLOTS);
  for (let i = first; i < first + count; i++) {
    const slot = longAt(args, i);
    if (!(slot >= 0 && slot < SLOTS)) return ERR.BAD_SLOT;
    if (!local.hasAllKeys(slot)) return `ERR slot ${slot} not handled by this node`;
    if (slots[slot] === 1) return 'ERR duplicate slot number';
    slots[slot] = 1;
  }
  return slots;
}

function metricAt(args: Args, index: number): 'byTime' | 'byTraffic' | null {
  if (args.equalsIgnoreCase(index, 'cpu')) return 'byTime';
  return args.equalsIgnoreCase(index, 'net') ? 'byTraffic' : null;
}

/** Runs HOTKEYS STOP. The reply is null if nothing is being tracked. */
export function hotkeysStop({ server }: Session, _args: Args, reply: ReplyWriter): void {
  if (!server.hotKeys.isTracking) return reply.null();
  server.hotKeys.stop();
  reply.ok();
}

/** Runs HOTKEYS RESET, which discards the results. Replies with an error while tracking is active. */
export function hotkeysReset({ server }: Session, _args: Args, reply: ReplyWriter): void {
  if (server.hotKeys.isTracking) return reply.error('ERR hotkey tracking session in progress, stop tracking first');
  server.hotKeys.forget();
  reply.ok();
}

/** Runs HOTKEYS GET. The reply is an array of one map, or null if there are no results. */
export function hotkeysGet({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const report = server.hotKeys.report();
  if (report === null) return reply.null();
  const { byTime, byTraffic } = report;
  const ms = (micros: number) => Math.round(micros / 1000);
  const numbers: [string, number][] = [
    ...totalsOf(report),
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
  const local = server.placement?.localSlots() ?? null;
  replyRanges((slot) => (report.slots === null ? local?.hasAllKeys(slot) !== false : report.slots[slot] === 1), reply);
  for (const [name, number] of numbers) {
    reply.bulkText(name);
    reply.integer(Math.round(number));
  }
  for (const [isShown, name, keys] of [
    [byTime, 'by-cpu-time-us', report.topByTime],
    [byTraffic, 'by-net-bytes', report.topByTraffic],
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

/**
 * Returns the CPU time and traffic totals as name-value pairs. The totals for selected slots are included only if SLOTS
 * was given, and those for sampled commands only if the SAMPLE ratio is also above 1.
 */
function totalsOf(report: HotKeysReport): [string, number][] {
  const hasSlots = report.slots !== null;
  const hasSamples = hasSlots && report.ratio > 1;
  const totals: [isShown: boolean, name: string, total: number][] = [
    [hasSamples, 'sampled-commands-selected-slots-us', report.sampledMicros],
    [hasSlots, 'all-commands-selected-slots-us', report.chosenMicros],
    [true, 'all-commands-all-slots-us', report.micros],
    [hasSamples, 'net-bytes-sampled-commands-selected-slots', report.sampledNetBytes],
    [hasSlots, 'net-bytes-all-commands-selected-slots', report.chosenNetBytes],
    [true, 'net-bytes-all-commands-all-slots', report.netBytes],
  ];
  return totals.filter(([isShown]) => isShown).map(([, name, total]) => [name, total]);
}

/** Replies with the selected slots as an array of ranges, each [first, last], or [slot] for a single slot. */
function replyRanges(isChosen: (slot: number) => boolean, reply: ReplyWriter): void {
  const ranges: number[][] = [];
  for (let slot = 0; slot < SLOTS; slot++) {
    if (!isChosen(slot)) continue;
    if (slot > 0 && isChosen(slot - 1)) ranges.at(-1)![1] = slot;
    else ranges.push([slot]);
  }
  reply.array(ranges.length);
  for (const range of ranges) {
    reply.array(range.length);
    for (const slot of range) reply.integer(slot);
  }
}

export const HOTKEYS_HELP = [
  'START METRICS <count> [CPU] [NET] [COUNT <keys>] [DURATION <seconds>]',
  '      [SAMPLE <ratio>] [SLOTS <count> <slot> ...]',
  '    Start tracking the keys that use the most CPU time (CPU) or network traffic (NET).',
  'STOP',
  '    Stop tracking and keep the results.',
  'GET',
  '    Return the tracking results.',
  'RESET',
  '    Discard the tracking results.',
];
