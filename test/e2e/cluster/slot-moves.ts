/** Helpers for tests of CLUSTER MIGRATESLOTS. */
import { once } from 'node:events';
import net from 'node:net';
import { Args } from '../../../src/resp/args.ts';
import { RequestReader } from '../../../src/resp/request-reader.ts';
import type { Reply } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import { type ClusterNode, HOST } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import type { TestCluster } from './test-cluster.ts';

const ENDED = /success|failed|cancelled/;

export function migrate(source: ClusterNode, target: ClusterNode, first: number, last = first): Promise<Reply> {
  return source.must('CLUSTER', 'MIGRATESLOTS', 'SLOTSRANGE', first, last, 'NODE', target.id);
}

/** Returns the node's migrations: running ones first, then newest first. */
export async function migrationsOf(node: ClusterNode): Promise<Record<string, Reply>[]> {
  const reports = (await node.must('CLUSTER', 'GETSLOTMIGRATIONS')) as Reply[][];
  return reports.map((words) => Object.fromEntries(words.flatMap((word, i) => (i % 2 ? [[words[i - 1], word]] : []))));
}

/** Waits for a state of the first migration. Returns its state and message. */
export async function reach(cluster: TestCluster, node: ClusterNode, state = ENDED): Promise<string> {
  let text = '';
  await cluster.until(`the migration on ${node.port} is ${state}`, async () => {
    const [report] = await migrationsOf(node);
    text = `${report?.['state']} ${report?.['message']}`.trim();
    return state.test(String(report?.['state']));
  });
  return text;
}

/** Fills a slot and returns the keys. The value of each key is its own name. */
export async function fillSlot(node: ClusterNode, slot: number, count = 100): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, i) => `${tagOfSlot(slot)}${i}`);
  await node.must('MSET', ...keys.flatMap((key) => [key, key]));
  return keys;
}

/** Waits until the slot has `count` keys. Hidden keys and the marker key are counted, too. */
export function untilKeys(cluster: TestCluster, node: ClusterNode, slot: number, count: number): Promise<void> {
  const fits = async () => (await node.must('CLUSTER', 'COUNTKEYSINSLOT', slot)) === count;
  return cluster.until(`${node.port} has ${count} keys in slot ${slot}`, fits);
}

/** Sends a command on a new connection. Returns when the node has received it. */
export async function begin(cluster: TestCluster, node: ClusterNode, ...command: Command) {
  const client = await node.server.connect();
  const id = Number(await client.must('CLIENT', 'ID'));
  const reply = client.call(...command).finally(() => client.close());
  const isTaken = async () => !String(await node.must('CLIENT', 'LIST', 'ID', id)).includes('cmd=client|id');
  await cluster.until('the command has arrived', isTaken);
  return { reply };
}

/**
 * Sets the node's cluster-announce-port and waits until all Skein nodes have learned it. Redis nodes are not awaited:
 * they would take seconds, and are never a migration source.
 */
export async function announce(cluster: TestCluster, node: ClusterNode, port: number): Promise<void> {
  await node.must('CONFIG', 'SET', 'cluster-announce-port', port);
  for (const other of cluster.running.filter(({ kind }) => kind === 'skein')) {
    const isKnown = async () => (await other.lineOf(node))!.address.includes(`:${port}@`);
    await cluster.until(`${other.port} knows the new port`, isKnown);
  }
}

/** A connection that the proxy has paused before a step. */
export interface HeldStep {
  /** Forwards the step to the target. */
  pass(): void;
  /** Closes the connection to the source, but keeps the one to the target open. */
  cutSource(): void;
  /** Keeps the connection to the target open when the source disconnects. */
  keepTarget(): void;
  /** Returns the next bytes that the target sends. */
  reply(): Promise<string>;
}

/** A proxy between the sources and a target. The target announces the proxy's port as its own. */
export class StepProxy {
  /** Counts the connections opened since `partition`. */
  lostConnections = 0;
  private readonly server = net.createServer();
  private isPartitioned = false;
  private readonly sockets: net.Socket[] = [];
  private trap: { step: string; spring(held: HeldStep): void } | null = null;

  /** Starts proxying to `targetPort`, and returns the proxy's own port. */
  async listen(targetPort: number): Promise<number> {
    this.server.on('connection', (source) => {
      if (!this.isPartitioned) return this.join(source, net.connect(targetPort, HOST));
      this.sockets.push(source.on('error', () => {}));
      this.lostConnections++;
    });
    await once(this.server.listen(0, HOST), 'listening');
    return (this.server.address() as net.AddressInfo).port;
  }

  /** Holds the next step of CLUSTER IMPORTSLOTS with this name. */
  hold(step: string): Promise<HeldStep> {
    return new Promise((spring) => (this.trap = { step, spring }));
  }

  /**
   * Drops all traffic on open connections permanently, and on new connections until `heal`. A close by one side is not
   * propagated to the other.
   */
  partition(): void {
    this.isPartitioned = true;
    this.lostConnections = 0;
    for (const socket of this.sockets) socket.pause().removeAllListeners('close');
  }

  heal(): void {
    this.isPartitioned = false;
  }

  private join(source: net.Socket, target: net.Socket): void {
    const [reader, args] = [new RequestReader(), new Args()];
    let input = Buffer.alloc(0);
    for (const socket of [source, target]) this.sockets.push(socket.setNoDelay().on('error', () => {}));
    const closeTarget = () => target.destroy();
    target.on('data', (bytes) => source.write(bytes)).on('close', () => source.destroy());
    source.on('close', closeTarget).on('data', (bytes: Buffer) => {
      input = Buffer.concat([input, bytes]);
      for (
        let end = reader.read(input, 0, input.length, args);
        end > 0;
        end = reader.read(input, 0, input.length, args)
      ) {
        const frame = input.subarray(0, end);
        input = input.subarray(end);
        if (args.count < 4 || args.text(2) !== this.trap?.step) target.write(frame);
        else {
          this.trap.spring({
            pass: () => target.write(frame),
            cutSource: () => source.off('close', closeTarget).destroy(),
            keepTarget: () => source.off('close', closeTarget),
            reply: async () => String((await once(target, 'data'))[0]),
          });
          this.trap = null;
        }
      }
    });
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }
}
