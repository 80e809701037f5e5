/** Tests a connection between a fake socket and a fake dispatcher. */

import type { Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { type ServerContext, Session } from '../../../../src/engine/api/session/session.ts';
import { ANSWERED, PARKED } from '../../../../src/engine/api/session/verdict.ts';
import type { BlockedCommand } from '../../../../src/engine/api/session/waiting.ts';
import type { Dispatcher } from '../../../../src/engine/dispatch/dispatcher.ts';
import { PipelineReader } from '../../../../src/engine/dispatch/pipeline/pipeline-reader.ts';
import { ReplyDependencies } from '../../../../src/engine/dispatch/reply/reply-dependencies.ts';
import type { Executor } from '../../../../src/engine/dispatch/run/executor.ts';
import type { PushHub } from '../../../../src/engine/pubsub/push-hub.ts';
import type { ClientInfo } from '../../../../src/engine/stats/client-info.ts';
import { ClientRecords, createClientRecords, RECORD_BYTES } from '../../../../src/engine/stats/client-records.ts';
import { COUNTER, COUNTER_NAMES } from '../../../../src/engine/stats/server-counters.ts';
import { processHost } from '../../../../src/env/process-host.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import type { Args } from '../../../../src/resp/args.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';
import { ClientMemory } from '../../../../src/server/net/client-memory.ts';
import { Connection } from '../../../../src/server/net/connection.ts';
import { newConnectionLimits } from '../../../../src/server/net/connection-limits.ts';
import type { ConnectionThread } from '../../../../src/server/net/connection-thread.ts';
import { InputBuffers } from '../../../../src/server/net/input-buffers.ts';
import { Outbox } from '../../../../src/server/net/outbox.ts';
import { QuantumClock } from '../../../../src/server/net/quantum-clock.ts';
import { SyncPacing } from '../../../../src/server/net/sync-pacing.ts';
import { ClientSocket } from '../../../../src/server/net/transport.ts';
import { type Command, frame } from '../../../support/resp-client.ts';
import { waitUntil } from '../../../support/wait-until.ts';

const MIB = 1 << 20;

/** A socket whose writes stay pending while `taking` is false. */
class FakeSocket {
  taking = true;
  destroyed = false;
  writableLength = 0;
  /** True while the connection reads from the socket. */
  isRead = true;
  sent = '';
  readonly _handle = null;
  private readonly pending: { bytes: Buffer; done: () => void }[] = [];

  write(bytes: Buffer, done: () => void): void {
    if (this.taking) this.take(Buffer.from(bytes), done);
    else {
      this.writableLength += bytes.length;
      this.pending.push({ bytes: Buffer.from(bytes), done });
    }
  }

  private take(bytes: Buffer, done: () => void): void {
    this.sent += bytes.toString('latin1');
    done();
  }

  /** Simulates the client reading all pending output. */
  drain(): void {
    this.writableLength = 0;
    for (const { bytes, done } of this.pending.splice(0)) this.take(bytes, done);
  }

  resume(): void {
    this.isRead = true;
  }

  destroy(): void {
    this.destroyed = true;
  }
}

/**
 * A connection with a fake dispatcher that supports four commands. ECHO replies with its argument, and BIG <n> with n
 * bytes. QUIT replies like ECHO and then closes. PARK parks the client until the test supplies the reply.
 */
class World {
  readonly socket = new FakeSocket();
  readonly records = new ClientRecords(createClientRecords(1, 4), 0);
  readonly counters = new Float64Array(COUNTER_NAMES.length);
  readonly limits = newConnectionLimits();
  readonly log: string[] = [];
  readonly ran: string[] = [];
  readonly connection: Connection;
  readonly session: Session;
  nowMs = 1_000_000;
  uptimeMs = 0;
  /** The simulated duration of each command. */
  commandMs = 0;

  constructor() {
    this.limits.queryBytes = 1 << 30;
    this.limits.bulkBytes = 512 * MIB;
    for (const limit of this.limits.output) Object.assign(limit, { hardBytes: Infinity, softBytes: Infinity });
    const reply = new ReplyWriter();
    const dependencies = new ReplyDependencies(1);
    const executor = { ctx: { takeLongWork: () => false }, commands: COMMANDS, dependencies } as unknown as Executor;
    const outbox = new Outbox({
      scheduler: systemScheduler,
      reply,
      dependencies,
      ctx: { rules: null, refreshRules() {} },
      journals: [],
      durability: {
        diskBroken: () => false,
        syncFailed: () => false,
        isAlways: () => false,
        awaitDurable() {},
        syncHere() {},
        drainAllBlocking() {},
      },
      unsaved: () => Buffer.alloc(0),
      transport: { afterTurn: (run) => setImmediate(run), flush() {} },
      pacing: new SyncPacing({ connections: () => 1, syncsAlone: () => false, uptimeMs: () => 0 }),
    });
    const thread: ConnectionThread = {
      host: processHost,
      dispatcher: {
        dispatchCommand: (_: Session, __: unknown, args: Args) => this.dispatch(args, reply),
        // Each command runs separately.
        dispatchBatch: () => 0,
        notifyThreads() {},
      } as unknown as Dispatcher,
      outbox,
      reply,
      executor,
      pushes: { catchUp() {} } as PushHub,
      pipeline: new PipelineReader(executor),
      counters: this.counters,
      limits: this.limits,
      clientRecords: this.records,
      clientMemory: new ClientMemory(this.records, () => {}),
      inputs: new InputBuffers(),
      timing: { openSegment() {}, closeSegment: () => this.uptimeMs },
      quantumClock: new QuantumClock(
        () => this.nowMs,
        () => this.uptimeMs,
      ),
      loadMeter: { recordQuantum() {} },
      transferConnection() {},
      readClock: () => this.nowMs,
      forget: () => {},
      logClosing: (_, before, after) => this.log.push(before + after),
    };
    this.session = new Session(
      {
        hotKeys: { isActive: false },
        users: { isOpen: true, default: {} },
        settings: { needsRefresh: false },
      } as unknown as ServerContext,
      1,
    );
    this.session.record = this.records.open({ id: 1, addr: 'a', laddr: 'b', fd: 1, nowMs: this.nowMs });
    this.connection = new Connection(new ClientSocket(this.socket as unknown as Socket), this.session, thread, true);
  }

  private dispatch(args: Args, reply: ReplyWriter): number {
    const name = args.text(0);
    this.ran.push(name);
    this.uptimeMs += this.commandMs;
    if (name === 'PARK') {
      this.session.park();
      return PARKED;
    }
    if (name === 'QUIT') this.session.closeAfterReply = true;
    if (name === 'BIG') reply.bulkText('x'.repeat(Number(args.text(1))));
    else reply.bulk(args.buf, args.starts[1], args.ends[1]);
    return ANSWERED;
  }

  /** Delivers commands from the client. Returns false if reading must pause. */
  send(...commands: Command[]): boolean {
    return this.sendBytes(Buffer.concat(commands.map(frame)));
  }

  sendBytes(bytes: Buffer): boolean {
    return (this.socket.isRead = this.connection.onBytes(Buffer.from(bytes), 0, bytes.length));
  }

  /** Works like sendBytes, but leaves `lead` bytes free in front and overwrites the buffer afterwards. */
  sendWithLead(bytes: Buffer, lead: number): void {
    const buf = Buffer.concat([Buffer.alloc(lead, '?'), bytes]);
    this.connection.onBytes(buf, lead, buf.length);
    buf.fill('!');
  }

  get shown(): ClientInfo {
    const info = this.records.read(this.session.record);
    if (info === null) throw new Error('the client has no record');
    return info;
  }
}

const echo = (text: string): Command => ['ECHO', text];
const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;

describe('output of one quantum', () => {
  test('stops near 1 MiB; the rest of the pipeline runs in later turns while the client reads', async () => {
    const world = new World();
    const big: Command = ['BIG', 300_000];
    expect(world.send(...Array(20).fill(big), echo('last'))).toBe(false);
    expect(world.ran).toHaveLength(4);
    await waitUntil('all commands', () => world.ran.length === 21);
    await waitUntil('all output', () => world.socket.sent.endsWith(bulk('last')));
    expect(world.socket.sent).toBe(bulk('x'.repeat(300_000)).repeat(20) + bulk('last'));
    await waitUntil('reading goes on', () => world.socket.isRead);
  });

  test('pauses until the client reads', async () => {
    const world = new World();
    world.socket.taking = false;
    world.send(...Array(20).fill(['BIG', 300_000]), echo('last'));
    for (let i = 0; i < 20; i++) await new Promise(setImmediate);
    expect(world.ran).toHaveLength(4);
    expect(world.shown).toMatchObject({ outputBytes: 4 * bulk('x'.repeat(300_000)).length });
    await waitUntil('all commands', () => {
      world.socket.drain();
      return world.ran.length === 21;
    });
    await waitUntil('all output', () => {
      world.socket.drain();
      return world.socket.sent.endsWith(bulk('last'));
    });
    expect(world.socket.sent).toBe(bulk('x'.repeat(300_000)).repeat(20) + bulk('last'));
    world.socket.taking = true;
    await waitUntil('reading goes on', () => world.socket.isRead);
    world.send(echo('again'));
    expect(world.shown).toMatchObject({ outputBytes: 0, queryBytes: 0, totalBytes: RECORD_BYTES });
  });

  test('continues for a client that keeps sending without reading, bounded by the size of its input', () => {
    const world = new World();
    world.socket.taking = false;
    const twice: Command[] = Array(50).fill(['BIG', 40_000, 'x'.repeat(20_000)]);
    for (let sent = 1; sent <= 20; sent++) {
      expect(world.send(...twice)).toBe(true);
      const { outputBytes, queryBytes } = world.shown;
      expect(outputBytes).toBeLessThan(Math.max(sent * MIB, MIB) + 2 * MIB);
      expect(queryBytes).toBeLessThanOrEqual(outputBytes);
    }
    expect(world.ran.length).toBeGreaterThan(200);
    expect(world.ran.length).toBeLessThan(500);
  });

  test('queued commands run before the connection closes at the end of its input', async () => {
    const world = new World();
    world.send(...Array(10).fill(['BIG', 600_000]), echo('last'));
    world.connection.onEnd();
    expect(world.socket.destroyed).toBe(false);
    await waitUntil('the end', () => world.socket.destroyed);
    expect(world.ran).toHaveLength(11);
    expect(world.socket.sent.endsWith(bulk('last'))).toBe(true);
  });
});

describe('duration of one quantum', () => {
  test('is limited to a few milliseconds, so that other work runs before the rest of the pipeline', async () => {
    const world = new World();
    world.commandMs = 0.1;
    const texts = Array.from({ length: 500 }, (_, i) => `text ${i}`);
    expect(world.send(...texts.map(echo))).toBe(false);
    const first = world.ran.length;
    expect(first).toBeLessThan(130);
    const others: number[] = [];
    while (world.ran.length < 500) {
      await new Promise(setImmediate);
      others.push(world.ran.length);
    }
    expect(others.length).toBeGreaterThan(2);
    await waitUntil('reading goes on', () => world.socket.isRead);
    await new Promise(setImmediate);
    expect(world.socket.sent).toBe(texts.map(bulk).join(''));
    expect(world.shown).toMatchObject({ queryBytes: 0, totalBytes: RECORD_BYTES });
  });

  test('does not split a pipeline of fast commands', () => {
    const world = new World();
    world.commandMs = 0.001;
    expect(world.send(...Array(1000).fill(echo('x')))).toBe(true);
    expect(world.ran).toHaveLength(1000);
  });
});

describe('frames split across reads', () => {
  const texts = ['one', 'x'.repeat(90), 'three', ''];
  const bytes = Buffer.concat(texts.map((text) => frame(echo(text))));

  test.each([0, 20, 60, 10_000])('are reassembled with %i free bytes before the next read', async (lead) => {
    for (let cut = 1; cut < bytes.length; cut++) {
      const world = new World();
      world.sendWithLead(bytes.subarray(0, cut), lead);
      world.sendWithLead(bytes.subarray(cut), lead);
      await new Promise(setImmediate);
      expect(world.socket.sent, `cut after ${cut} bytes`).toBe(texts.map(bulk).join(''));
      expect(world.shown).toMatchObject({ queryBytes: 0, totalBytes: RECORD_BYTES });
    }
  });

  test('are reassembled from many small reads', async () => {
    const world = new World();
    for (let turn = 0; turn < 20; turn++)
      for (let at = 0; at < bytes.length; at += 37) world.sendWithLead(bytes.subarray(at, at + 37), 4096);
    const expected = texts.map(bulk).join('').repeat(20);
    await waitUntil('the replies', () => world.socket.sent.length === expected.length);
    expect(world.socket.sent).toBe(expected);
  });
});

describe('pushes shared with other connections', () => {
  const shared = { buf: Buffer.from('aabbccdd'), pos: 8, version: 1 };
  const own = Buffer.from('OWN');

  test.each([
    [
      'ranges that join',
      [
        [0, 4],
        [4, 8],
      ],
      'aabbccdd',
    ],
    [
      'ranges with a gap',
      [
        [0, 2],
        [4, 6],
      ],
      'aacc',
    ],
    ['its own bytes last', [[2, 4], null], 'bbOWN'],
    ['its own bytes in between', [[0, 2], null, [2, 6]], 'aaOWNbbcc'],
    ['its own bytes first', [null, [6, 8]], 'OWNdd'],
  ] as [string, ([number, number] | null)[], string][])('are sent in order: %s', async (_, parts, expected) => {
    const world = new World();
    for (const part of parts) {
      if (part === null) world.connection.push(own, 0, 3, -1);
      else world.connection.pushShared(shared, part[0], part[1]);
    }
    world.connection.flushPushes();
    await waitUntil('the pushes', () => world.socket.sent.length >= expected.length);
    expect(world.socket.sent).toBe(expected);
    expect(world.shown).toMatchObject({ outputBytes: 0 });
  });

  test('wait for the pending reply, even if the shared buffer is overwritten meanwhile', async () => {
    const world = new World();
    const lent = { buf: Buffer.from('message'), pos: 7, version: 1 };
    world.send(['PARK']);
    world.connection.pushShared(lent, 0, 7);
    world.connection.flushPushes();
    lent.buf.fill(0);
    world.connection.complete(Buffer.from('+reply\r\n'));
    await waitUntil('both', () => world.socket.sent.length > 10);
    expect(world.socket.sent).toBe('+reply\r\nmessage');
  });

  test('are sent once the parked command becomes a blocked command', async () => {
    const world = new World();
    const { session, records } = world;
    world.send(['PARK']);
    world.connection.pushShared(shared, 0, 2);
    world.connection.flushPushes();
    Object.assign(session.server, { clients: records });
    session.blocked = { ticket: records.newClaimTicket(session.record) } as BlockedCommand;
    world.connection.waits();
    await waitUntil('the push', () => world.socket.sent !== '');
    expect(world.socket.sent).toBe('aa');
  });

  test('count toward the output limit', () => {
    const world = new World();
    world.limits.output[0].hardBytes = 7;
    world.connection.pushShared(shared, 0, 4);
    expect(world.socket.destroyed).toBe(false);
    world.connection.pushShared(shared, 4, 8);
    expect(world.socket.destroyed).toBe(true);
  });
});

describe('client-output-buffer-limit', () => {
  test('exceeding the hard limit closes the connection at once, without sending the output', () => {
    const world = new World();
    world.limits.output[0].hardBytes = 100_000;
    world.send(...Array(20).fill(['BIG', 9_000]));
    expect(world.socket.destroyed).toBe(true);
    expect(world.socket.sent).toBe('');
    expect(world.ran).toHaveLength(12);
    expect(world.counters[COUNTER.outputLimitDisconnections]).toBe(1);
    expect(world.log).toEqual(['Client  closed for overcoming of output buffer limits.']);
  });

  test('unsent output of earlier commands counts toward the hard limit', () => {
    const world = new World();
    world.limits.output[0].hardBytes = 100_000;
    world.socket.taking = false;
    world.send(['BIG', 60_000]);
    expect(world.socket.destroyed).toBe(false);
    world.send(['BIG', 60_000]);
    expect(world.socket.destroyed).toBe(true);
  });

  test('the soft limit closes the connection after the configured time, unless the client catches up', () => {
    const world = new World();
    Object.assign(world.limits.output[0], { softBytes: 50_000, softMs: 2000 });
    world.socket.taking = false;
    const over = () => {
      world.send(['BIG', 60_000]);
      world.nowMs += 1500;
      world.connection.sweep(world.nowMs, 0);
      expect(world.socket.destroyed).toBe(false);
    };
    over();
    world.socket.drain();
    world.nowMs += 1000;
    world.connection.sweep(world.nowMs, 0);
    over();
    world.nowMs += 501;
    world.connection.sweep(world.nowMs, 0);
    expect(world.socket.destroyed).toBe(true);
    expect(world.counters[COUNTER.outputLimitDisconnections]).toBe(1);
  });

  test('applies the pubsub limit to a subscriber', () => {
    const world = new World();
    world.session.isSubscriber = true;
    world.limits.output[2].hardBytes = 1000;
    world.send(['BIG', 2000]);
    expect(world.socket.destroyed).toBe(true);
  });
});

describe('a parked command', () => {
  test('reports its argument bytes, which count toward the input limit', () => {
    const world = new World();
    world.limits.queryBytes = 2 * MIB;
    expect(world.send(['PARK', 'x'.repeat(MIB)], echo('rest'))).toBe(false);
    expect(world.shown.argumentBytes).toBeGreaterThanOrEqual(MIB);
    expect(world.shown.queryBytes).toBe(frame(echo('rest')).length);
    expect(world.shown.totalBytes).toBeGreaterThan(MIB + frame(echo('rest')).length);
    expect(world.send(echo('y'.repeat(MIB)))).toBe(false);
    expect(world.socket.destroyed).toBe(true);
    expect(world.counters[COUNTER.inputLimitDisconnections]).toBe(1);
  });

  test('that another thread has already served is answered after a half-close', async () => {
    const world = new World();
    world.send(['PARK', '']);
    world.session.blocked = {} as BlockedCommand;
    Object.assign(world.session.server, { blocked: { cancel: () => false } });
    world.connection.onEnd();
    world.session.blocked = null;
    world.connection.complete(Buffer.from('+job\r\n'));
    await waitUntil('the end', () => world.socket.destroyed);
    expect(world.socket.sent).toBe('+job\r\n');
  });

  test('completes before later commands run, whenever they arrive', async () => {
    const world = new World();
    world.send(['PARK', '']);
    expect(world.send(echo('one'))).toBe(true);
    expect(world.send(echo('two'))).toBe(true);
    expect(world.ran).toEqual(['PARK']);
    world.connection.onEnd();
    world.connection.complete(Buffer.from('+parked\r\n'));
    await waitUntil('the end', () => world.socket.destroyed);
    expect(world.socket.sent).toBe(`+parked\r\n${bulk('one')}${bulk('two')}`);
    world.send(echo('three'));
    expect(world.ran).toEqual(['PARK', 'ECHO', 'ECHO']);
  });

  test('keeps only a small buffer after a big frame', () => {
    const world = new World();
    const big = frame(echo('x'.repeat(8 * MIB)));
    world.sendBytes(big.subarray(0, 1000));
    world.sendBytes(big.subarray(1000));
    world.send(['PARK', ''], echo('rest'));
    const { queryBytes, queryFreeBytes } = world.shown;
    expect(queryBytes + queryFreeBytes).toBeLessThan(1000);
  });

  test('releases the big buffer that it arrived in', () => {
    const world = new World();
    const bytes = Buffer.concat([frame(['PARK', 'x'.repeat(8 * MIB)]), frame(echo('rest'))]);
    world.sendBytes(bytes.subarray(0, 1000));
    world.sendBytes(bytes.subarray(1000));
    const { queryBytes, queryFreeBytes } = world.shown;
    expect(queryBytes + queryFreeBytes).toBeLessThan(1000);
  });
});

describe('closing a connection', () => {
  test('happens in the same turn as its last output', async () => {
    const world = new World();
    world.send(['QUIT', 'bye'], echo('more'));
    expect(world.socket.destroyed).toBe(false);
    const { socket } = world;
    let wasOpen = true;
    const write = socket.write.bind(socket);
    socket.write = (bytes, done) => {
      write(bytes, done);
      setImmediate(() => (wasOpen = !socket.destroyed));
    };
    await waitUntil('the turn after the output', () => !wasOpen);
    expect(socket.sent).toBe(bulk('bye'));
  });

  test('waits for a client that reads its output slowly', async () => {
    const world = new World();
    world.socket.taking = false;
    world.send(['QUIT', 'bye']);
    await new Promise(setImmediate);
    await new Promise(setImmediate);
    expect(world.socket.destroyed).toBe(false);
    world.socket.drain();
    expect(world.socket.destroyed).toBe(true);
    expect(world.socket.sent).toBe(bulk('bye'));
  });
});

describe('settings', () => {
  test('a change of proto-max-bulk-len applies to open connections', async () => {
    const world = new World();
    world.limits.bulkBytes = MIB;
    world.send(echo('before'));
    world.limits.bulkBytes = 2 * MIB;
    world.send(['BIG', '5', 'x'.repeat(MIB + 1)]);
    await waitUntil('the replies', () => world.socket.sent === bulk('before') + bulk('xxxxx'));
    world.limits.bulkBytes = MIB;
    world.send(['BIG', '5', 'x'.repeat(MIB + 1)]);
    await waitUntil('the error', () => world.socket.sent.includes('-ERR Protocol error: invalid bulk length'));
  });

  test('timeout: a client is not idle while it sends bytes', async () => {
    const world = new World();
    const bytes = frame(echo('x'.repeat(100)));
    for (let at = 0; at < bytes.length; at += 10) {
      world.sendBytes(bytes.subarray(at, at + 10));
      world.nowMs += 9_000;
      world.connection.sweep(world.nowMs, 10);
    }
    await waitUntil('the reply', () => world.socket.sent === bulk('x'.repeat(100)));
    world.nowMs += 10_001;
    world.connection.sweep(world.nowMs, 10);
    expect(world.socket.destroyed).toBe(true);
  });
});

test('a client that CLIENT KILL has marked runs no further quantum, even before its worker is woken', () => {
  const world = new World();
  world.send(echo('before'));
  world.records.kill(world.session.record, world.session.id);
  expect(world.send(echo('after'))).toBe(false);
  expect(world.ran).toHaveLength(1);
  expect(world.socket.destroyed).toBe(true);
});

test('commands behind a parked one run after a half-close, also if its reply throttles the client', async () => {
  const world = new World();
  world.socket.taking = false;
  world.send(['PARK'], echo('last'));
  world.connection.onEnd();
  world.connection.complete(Buffer.from(bulk('x'.repeat(2 * MIB))));
  await waitUntil('the end', () => {
    world.socket.drain();
    return world.socket.destroyed;
  });
  expect(world.ran).toEqual(['PARK', 'ECHO']);
});
