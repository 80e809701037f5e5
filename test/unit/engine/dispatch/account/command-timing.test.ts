/** Tests which commands are timed and how the times are used. The clock advances only when a test advances it. */

import { describe, expect, it } from 'vitest';
import { CALLER } from '../../../../../src/engine/dispatch/account/command-timing.ts';
import { COMMANDS } from '../../../../../src/features/list.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { InProcess } from '../../../commands/in-process.ts';

/** Returns a server whose clock advances by `stepMs` on every read. */
function steppingServer(stepMs: number, settings: Record<string, string> = {}) {
  let now = 1;
  let looks = 0;
  const server = new InProcess({ settings });
  server.uptimeMs = () => {
    looks++;
    return (now += stepMs);
  };
  return { server, looks: () => looks };
}

describe('timing of commands', () => {
  it('times one in 256 calls of a fast command, and every call of other commands', () => {
    const { server, looks } = steppingServer(0.003);
    for (let i = 0; i < 16; i++) server.run('GET', 'k');
    expect(looks()).toBe(32);
    for (let i = 0; i < 256 * 4; i++) server.run('GET', 'k');
    expect(looks()).toBe(32 + 8);
    for (let i = 0; i < 20; i++) server.run('KEYS', '*');
    expect(looks()).toBe(32 + 8 + 40);
    const stats = server.run('INFO', 'commandstats');
    expect(stats).toContain('cmdstat_get:calls=1040,usec=3120,usec_per_call=3.00,');
    expect(stats).toContain('cmdstat_keys:calls=20,usec=60,usec_per_call=3.00,');
    expect(server.run('LATENCY', 'HISTOGRAM', 'get')).toContain(':1040\r\n$14\r\nhistogram_usec\r\n*2\r\n:4\r\n:1040');
    expect(server.run('INFO', 'latencystats')).toMatch(
      /latency_percentiles_usec_get:p50=3\.\d+,p99=3\.\d+,p99\.9=3\.\d+/,
    );
    server.run('CONFIG', 'RESETSTAT');
    expect(server.run('INFO', 'latencystats')).not.toContain('usec_get');
    server.run('CONFIG', 'SET', 'latency-tracking', 'no');
    server.run('KEYS', '*');
    expect(server.run('INFO', 'latencystats')).toBe('$16\r\n# Latencystats\r\n\r\n');
  });

  it('extrapolates from a sample to the calls that were not timed', () => {
    const { server } = steppingServer(0.9);
    for (let i = 0; i < 16; i++) server.run('GET', 'k');
    let now = 1;
    server.uptimeMs = () => (now += 0.003);
    for (let i = 0; i < 256; i++) server.run('GET', 'k');
    // 16 calls of 900 µs count individually, and one sample of 3 µs counts for 256 calls.
    expect(server.run('INFO', 'commandstats')).toContain(`cmdstat_get:calls=272,usec=${16 * 900 + 256 * 3},`);
    expect(server.run('LATENCY', 'HISTOGRAM', 'get')).toContain('*4\r\n:4\r\n:256\r\n:1024\r\n:272\r\n');
  });

  it('times the first calls again after CONFIG RESETSTAT, so every called command has a time and a histogram', () => {
    const { server } = steppingServer(0.003);
    for (let i = 0; i < 100; i++) server.run('GET', 'k');
    server.run('CONFIG', 'RESETSTAT');
    server.run('GET', 'k');
    const line = 'cmdstat_get:calls=1,usec=3,usec_per_call=3.00,rejected_calls=0,failed_calls=0\r\n';
    expect(server.run('INFO', 'commandstats')).toContain(line);
    expect(server.run('INFO', 'latencystats')).toContain('latency_percentiles_usec_get:p50=3.');
    expect(server.run('LATENCY', 'HISTOGRAM', 'get')).toContain('$3\r\nget\r\n');
    // A thread that did not run RESETSTAT notices the reset with its next quantum.
    for (let i = 0; i < 100; i++) server.run('GET', 'k');
    server.server.commandStats.reset();
    server.timing.openSegment(0);
    server.run('GET', 'k');
    expect(server.run('INFO', 'commandstats')).toContain(line);
  });

  it('records a separate latency event for serving blocked clients', () => {
    const { server } = steppingServer(0.003, { 'latency-monitor-threshold': '15' });
    const serve = (ms: number): void =>
      server.timing.record(
        COMMANDS.byName('blpop')!,
        Args.of('BLPOP', 'k', '0'),
        ms,
        true,
        server.session,
        0,
        CALLER.unblocked,
      );
    serve(14);
    expect(server.run('LATENCY', 'LATEST')).toBe('*0\r\n');
    serve(20);
    expect(server.run('LATENCY', 'LATEST')).toMatch(
      /^\*1\r\n\*4\r\n\$18\r\ncommand-unblocking\r\n:\d+\r\n:20\r\n:20\r\n$/,
    );
    expect(server.run('SLOWLOG', 'LEN')).toBe(':2\r\n');
  });

  it('times every call while the threshold of SLOWLOG is small', () => {
    const { server } = steppingServer(0.5, { 'slowlog-log-slower-than': '500' });
    for (let i = 0; i < 100; i++) server.run('GET', `k${i}`);
    expect(server.run('SLOWLOG', 'LEN')).toBe(':100\r\n');
    server.run('CONFIG', 'SET', 'slowlog-log-slower-than', '501');
    server.run('SLOWLOG', 'RESET');
    server.run('GET', 'k');
    expect(server.run('SLOWLOG', 'LEN')).toBe(':0\r\n');
    server.run('CONFIG', 'SET', 'slowlog-log-slower-than', '-1');
    server.uptimeMs = () => performance.now() * 1000;
    server.run('GET', 'k');
    expect(server.run('SLOWLOG', 'LEN')).toBe(':0\r\n');
  });

  it.each([
    ['keeps sampling after a segment in which the thread was preempted', 1, 0],
    ['times all calls after a slow segment whose CPU time is accounted late', 7, 1],
  ])('%s', (_, segmentCpuMs, entries) => {
    const { server } = steppingServer(0);
    const { timing, session } = server;
    let [now, cpuMs] = [1000, 1000];
    server.uptimeMs = () => now;
    server.cpuMs = () => cpuMs;
    for (let i = 0; i < 17; i++) server.run('GET', 'k');
    for (const [ms, usedMs] of [...Array(20).fill([3, 3]), [11, segmentCpuMs]]) {
      timing.openSegment(0);
      now += ms;
      cpuMs += usedMs;
      timing.closeSegment(2, -1, Args.of('get'), session);
    }
    server.uptimeMs = () => (now += 15);
    server.run('GET', 'k');
    expect(server.server.slowLog.length()).toBe(entries);
  });

  it('logs a slow untimed call that was alone in its segment, and times all calls after a slow longer segment', () => {
    const { server } = steppingServer(0);
    let now = 1;
    server.uptimeMs = () => now;
    for (let i = 0; i < 17; i++) server.run('GET', 'k');
    const { timing, session } = server;
    const get = COMMANDS.byName('get')!.id;
    timing.openSegment(0);
    now += 20;
    timing.closeSegment(1, get, Args.of('get', 'slow'), session);
    expect(server.server.slowLog.newest(9).map(({ args, micros }) => [...args, micros])).toEqual([
      ['get', 'slow', 20_000],
    ]);
    timing.openSegment(1);
    now += 20;
    timing.closeSegment(3, get, Args.of('get', 'any'), session);
    expect(server.server.slowLog.length()).toBe(1);
    timing.openSegment(3);
    server.uptimeMs = () => (now += 15);
    server.run('GET', 'met');
    server.uptimeMs = () => now;
    timing.closeSegment(4, get, Args.of('get', 'met'), session);
    expect(server.server.slowLog.newest(1)[0].args).toEqual(['GET', 'met']);
    // Ten seconds later it goes back to sampling.
    now += 10_001;
    timing.openSegment(4);
    timing.closeSegment(4, -1, Args.of('get'), session);
    server.run('GET', 'k');
    server.uptimeMs = () => (now += 15);
    server.run('GET', 'unseen');
    expect(server.server.slowLog.length()).toBe(2);
  });

  it('attributes the time of a command to the shards that it held', () => {
    let now = 1;
    const server = new InProcess({ shards: 2 });
    server.uptimeMs = () => (now += 0.003);
    const busy = () => [0, 1].map((shard) => Math.round(server.server.shardLoads.busyMicros(shard)));
    // The keys 'b' and 'a' belong to different shards.
    for (let i = 0; i < 16; i++) server.run('GET', 'b');
    expect(busy()).toEqual([16 * 3, 0]);
    server.run('SET', 'a', '1');
    expect(busy()).toEqual([16 * 3, 3]);
    // One of the next 256 calls is timed and counts for all of them.
    for (let i = 0; i < 256; i++) server.run('GET', 'b');
    expect(busy()).toEqual([16 * 3 + 256 * 3, 3]);
    // CLIENT ID uses no shard.
    server.run('CLIENT', 'ID');
    server.run('MGET', 'a', 'b');
    expect(busy()).toEqual([16 * 3 + 256 * 3 + 3, 3 + 3]);
    expect(server.run('INFO', 'shards')).toContain(`,busy_usec=${16 * 3 + 256 * 3 + 3},latch_waits=0`);
  });

  it('counts the excess of a preempted sample once in the load of its shard and latch', () => {
    const { server } = steppingServer(0.003);
    const { shardLoads } = server.server;
    for (let i = 0; i < 16; i++) server.run('SET', 'b', '1');
    let now = 2;
    server.uptimeMs = () => (now += 20);
    for (let i = 0; i < 256; i++) server.run('SET', 'b', '1');
    const micros = 16 * 3 + 20_000 + 255 * 1000;
    expect([shardLoads.busyMicros(0), shardLoads.heldMicros(0)].map(Math.round)).toEqual([micros, micros]);
  });

  it('records separate latency events for fast and other commands', () => {
    const { server } = steppingServer(10, { 'latency-monitor-threshold': '10' });
    server.run('GET', 'k');
    server.run('KEYS', '*');
    const events = server.server.latencyEvents.all().map(({ event, highestMs }) => [event, highestMs]);
    expect(events).toEqual([
      ['command', 10],
      ['fast-command', 10],
    ]);
  });
});
