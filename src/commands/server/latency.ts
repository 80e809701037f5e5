/** LATENCY: latency spikes by event, and per-command latency histograms. */

import type { Session } from '../../engine/api/session/session.ts';
import type { CommandInfo } from '../../engine/api/spec/command-info.ts';
import type { LatencySeries } from '../../engine/stats/latency-events.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { latencyGraphText, latencyReport } from './latency-report.ts';

export function latencyLatest(session: Session, _args: Args, reply: ReplyWriter): void {
  const events = session.server.latencyEvents.all();
  reply.array(events.length);
  for (const { event, samples, highestMs } of events) {
    const { unixSeconds, latencyMs } = samples[samples.length - 1];
    reply.array(4);
    reply.bulkText(event);
    reply.integer(unixSeconds);
    reply.integer(latencyMs);
    reply.integer(highestMs);
  }
}

export function latencyHistory(session: Session, args: Args, reply: ReplyWriter): void {
  const samples = session.server.latencyEvents.byName(args.text(2))?.samples ?? [];
  reply.array(samples.length);
  for (const { unixSeconds, latencyMs } of samples) {
    reply.array(2);
    reply.integer(unixSeconds);
    reply.integer(latencyMs);
  }
}

export function latencyReset(session: Session, args: Args, reply: ReplyWriter): void {
  const names: string[] = [];
  for (let i = 2; i < args.count; i++) names.push(args.text(i));
  reply.integer(session.server.latencyEvents.reset(names));
}

export function latencyGraph(session: Session, args: Args, reply: ReplyWriter): void {
  const series: LatencySeries | null = session.server.latencyEvents.byName(args.text(2));
  if (series === null) return reply.error(`ERR No samples available for event '${args.text(2)}'`);
  reply.verbatim(latencyGraphText(series, session.server.nowMs()), 'txt');
}

export function latencyDoctor(session: Session, _args: Args, reply: ReplyWriter): void {
  const { latencyEvents, diskWaits, settings } = session.server;
  reply.verbatim(latencyReport(latencyEvents.all(), diskWaits.all(), settings, session.server.nowMs()), 'txt');
}

/**
 * Maps each name that LATENCY HISTOGRAM shows to the IDs of the commands whose calls it aggregates. Hidden subcommands
 * are aggregated under their container.
 */
function idsByShownName(named: readonly CommandInfo[]): Map<string, number[]> {
  const shown = new Map<string, number[]>();
  const add = (command: CommandInfo): void => {
    shown.set(command.shownName, [...(shown.get(command.shownName) ?? []), command.id]);
  };
  for (const command of named) {
    add(command);
    if (command.parent === null) for (const sub of command.subcommands?.commands ?? []) add(sub);
  }
  return shown;
}

export function latencyHistogram(session: Session, args: Args, reply: ReplyWriter): void {
  const named: CommandInfo[] = [];
  const table = session.server.commands;
  if (args.count === 2) named.push(...table.topLevel);
  for (let i = 2; i < args.count; i++) {
    const command = table.byName(args.text(i));
    if (command !== null) named.push(command);
  }
  const { commandStats, latencyHistograms } = session.server;
  const found: { name: string; calls: number; histogram: [number, number][] }[] = [];
  for (const [name, ids] of idsByShownName(named)) {
    const histogram = latencyHistograms.cumulative(ids, commandStats);
    if (histogram.length > 0) found.push({ name, calls: histogram.at(-1)![1], histogram });
  }
  reply.map(found.length);
  for (const { name, calls, histogram } of found) {
    reply.bulkText(name);
    reply.map(2);
    reply.bulkText('calls');
    reply.integer(calls);
    reply.bulkText('histogram_usec');
    reply.map(histogram.length);
    for (const [micros, count] of histogram) {
      reply.integer(micros);
      reply.integer(count);
    }
  }
}

export const LATENCY_HELP = [
  'DOCTOR',
  '    Return a latency report with advice.',
  'GRAPH <event>',
  '    Return an ASCII graph of the latency samples of an event.',
  'HISTORY <event>',
  '    Return the samples of an event: Unix time and latency in milliseconds.',
  'LATEST',
  '    Return the latest sample and the highest latency of each event.',
  'RESET [<event> ...]',
  '    Clear the samples of these events (default: all).',
  'HISTOGRAM [<command> ...]',
  '    Return a cumulative latency histogram for these commands (default: all), in',
  '    microseconds.',
];
