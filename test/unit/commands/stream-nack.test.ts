/**
 * Tests XNACK, and XREADGROUP with CLAIM: entries that one consumer could not process are redelivered to another
 * consumer.
 */
import { describe, expect, it } from 'vitest';
import { decodeReply, type Reply } from '../../support/reply-reader.ts';
import { InProcess } from './in-process.ts';

type Word = string | number;

const call = (server: InProcess, ...words: Word[]): Reply => decodeReply(Buffer.from(server.run(...words), 'latin1'));

/** Creates a stream with entries 1-0 … n-0, all pending for alice in group g. */
function delivered(entries: number): InProcess {
  const server = new InProcess({ settings: { 'enable-debug-command': 'yes' } });
  for (let i = 1; i <= entries; i++) server.run('XADD', 's', `${i}-0`, 'f', 'v');
  server.run('XGROUP', 'CREATE', 's', 'g', 0);
  server.run('XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', 's', '>');
  server.effects();
  return server;
}

const pending = (server: InProcess): Reply => call(server, 'XPENDING', 's', 'g', '-', '+', 100);
const claim = (server: InProcess, consumer: string, ...options: Word[]): Reply =>
  call(server, 'XREADGROUP', 'GROUP', 'g', consumer, 'CLAIM', ...options, 'STREAMS', 's', '>');
/** Extracts the id, idle time and delivery count of each entry from a CLAIM reply. */
function claimed(reply: Reply): Reply[][] {
  const [[, entries]] = reply as [string, Reply[][]][];
  return entries.map(([id, , idleMs, times]) => [id, idleMs, times]);
}

describe('XNACK', () => {
  it('leaves entries pending without a consumer, and the mode sets their delivery count', () => {
    const server = delivered(4);
    expect(server.run('XNACK', 's', 'g', 'SILENT', 'IDS', 2, '1-0', '9-0')).toBe(':1\r\n');
    server.run('XNACK', 's', 'g', 'FAIL', 'IDS', 1, '2-0');
    server.run('XNACK', 's', 'g', 'FATAL', 'IDS', 1, '3-0');
    expect(pending(server)).toEqual([
      ['1-0', '', -1, 0],
      ['2-0', '', -1, 1],
      ['3-0', '', -1, 9223372036854775807n],
      ['4-0', 'alice', 0, 1],
    ]);
    expect(server.run('XPENDING', 's', 'g')).toContain('$5\r\nalice\r\n$1\r\n1\r\n');
    expect(server.effects()[0]).toBe('0 0 XNACK s g SILENT IDS 2 1-0 9-0');
    expect(server.run('XINFO', 'STREAM', 's', 'FULL')).toContain('nacked-count\r\n:3\r\n');
    expect(server.run('DEBUG', 'CHECK')).toBe('+OK\r\n');
  });

  it('with FORCE also accepts existing entries that were never delivered', () => {
    const server = delivered(2);
    server.run('XADD', 's', '3-0', 'f', 'v');
    expect(server.run('XNACK', 's', 'g', 'FAIL', 'IDS', 2, '3-0', '4-0')).toBe(':0\r\n');
    expect(server.run('XNACK', 's', 'g', 'FAIL', 'IDS', 2, '3-0', '4-0', 'RETRYCOUNT', 5, 'FORCE')).toBe(':1\r\n');
    expect((pending(server) as Reply[]).at(-1)).toEqual(['3-0', '', -1, 5]);
  });

  it('nacked entries can be claimed immediately by every claim command, and acknowledged', () => {
    const server = delivered(4);
    server.run('XNACK', 's', 'g', 'FAIL', 'IDS', 4, '1-0', '2-0', '3-0', '4-0');
    expect(server.run('XCLAIM', 's', 'g', 'bob', 1_000_000, '1-0', 'JUSTID')).toContain('1-0');
    expect(server.run('XAUTOCLAIM', 's', 'g', 'bob', 1_000_000, '-', 'COUNT', 1, 'JUSTID')).toContain('2-0');
    expect(claimed(claim(server, 'bob', 1_000_000, 'COUNT', 1))).toEqual([['3-0', server.nowMs, 1]]);
    expect(server.run('XACK', 's', 'g', '4-0')).toBe(':1\r\n');
    expect(call(server, 'XPENDING', 's', 'g')).toEqual([3, '1-0', '3-0', [['bob', '3']]]);
    expect(server.run('XINFO', 'STREAM', 's', 'FULL')).toContain('nacked-count\r\n:0\r\n');
  });

  it('nacked entries are freed with their group', () => {
    const server = new InProcess();
    const [ks] = server.access.spaces;
    const round = (): number => {
      server.run('XGROUP', 'CREATE', 's', 'g', 0, 'MKSTREAM');
      for (let i = 1; i <= 200; i++) server.run('XADD', 's', `${i}-0`, 'f', 'v');
      server.run('XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', 's', '>');
      server.run('XNACK', 's', 'g', 'FAIL', 'IDS', 2, '1-0', '2-0');
      server.run('DEL', 's');
      while (ks.freeDropped(50));
      return ks.arena.liveBytes();
    };
    expect(round()).toBe(round());
  });
});

describe('XREADGROUP with CLAIM', () => {
  it('returns nacked entries in order, then the longest idle ones, then new ones', () => {
    const server = delivered(5);
    server.run('XADD', 's', '6-0', 'f', 'v');
    server.nowMs += 100;
    server.run('XCLAIM', 's', 'g', 'alice', 0, '1-0');
    server.nowMs += 50;
    server.run('XNACK', 's', 'g', 'FAIL', 'IDS', 2, '5-0', '3-0');
    const now = server.nowMs;
    expect(claimed(claim(server, 'bob', 0))).toEqual([
      ['5-0', now, 1],
      ['3-0', now, 1],
      ['2-0', 150, 1],
      ['4-0', 150, 1],
      ['1-0', 50, 2],
      ['6-0', 0, 0],
    ]);
    expect(call(server, 'XPENDING', 's', 'g')).toEqual([6, '1-0', '6-0', [['bob', '6']]]);
  });

  it('claims only entries that have been idle long enough, and at most COUNT', () => {
    const server = delivered(3);
    server.nowMs += 100;
    server.run('XCLAIM', 's', 'g', 'alice', 0, '1-0');
    server.run('XADD', 's', '4-0', 'f', 'v');
    expect(claimed(claim(server, 'bob', 100, 'COUNT', 1))).toEqual([['2-0', 100, 1]]);
    expect(claimed(claim(server, 'bob', 100))).toEqual([
      ['3-0', 100, 1],
      ['4-0', 0, 0],
    ]);
    expect(claim(server, 'bob', 100)).toBe(null);
    expect(server.effects().filter((line) => / XCLAIM s g bob 0 3-0 TIME \d+ RETRYCOUNT 2 /.test(line))).toHaveLength(
      1,
    );
  });

  it('skips deleted entries, and claims nothing when reading history', () => {
    const server = delivered(3);
    server.run('XDEL', 's', '1-0');
    expect(claimed(claim(server, 'bob', 0, 'COUNT', 1))).toEqual([['2-0', 0, 1]]);
    const history = server.run('XREADGROUP', 'GROUP', 'g', 'bob', 'CLAIM', 0, 'STREAMS', 's', 0);
    expect([history.includes('2-0'), history.includes('3-0')]).toEqual([true, false]);
    expect(server.run('XREAD', 'CLAIM', 0, 'STREAMS', 's', 0)).toMatch(/^-ERR The CLAIM option is only supported by/);
  });
});
