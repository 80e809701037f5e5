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

/** Running ones first, then the newest. */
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

/** Returns the keys. Each has its name as its value. */
export async function fillSlot(node: ClusterNode, slot: number, count = 100): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, i) => `${tagOfSlot(slot)}${i}`);
  await node.must('MSET', ...keys.flatMap((key) => [key, key]));
  return keys;
}

/** Hidden keys and the marker count, too. */
export function untilKeys(cluster: TestCluster, node: ClusterNode, slot: number, count: number): Promise<void> {
  const fits = async () => (await node.must('CLUSTER', 'COUNTKEYSINSLOT', slot)) === count;
  return cluster.until(`${node.port} has ${count} keys in slot ${slot}`, fits);
}

/** Sends a command on a new connection. Returns when the node has taken it. */
export async function begin(cluster: TestCluster, node: ClusterNode, ...command: Command) {
  const client = await node.server.connect();
  const id = Number(await client.must('CLIENT', 'ID'));
  const reply = client.call(...command).finally(() => client.close());
  const isTaken = async () => !String(await node.must('CLIENT', 'LIST', 'ID', id)).includes('cmd=client|id');
  await cluster.until('the command has arrived', isTaken);
  return { reply };
}

/** Returns when the Skeins know it. Redis takes seconds, and is never a source. */
export async function announce(cluster: TestCluster, node: ClusterNode, port: number): Promise<void> {
  await node.must('CONFIG', 'SET', 'cluster-announce-port', port);
  for (const other of cluster.running.filter(({ kind }) => kind === 'skein')) {
    const isKnown = async () => (await other.lineOf(node))!.address.includes(`:${port}@`);
    await cluster.until(`${other.port} knows the new port`, isKnown);
  }
}

/** A connection that stands before a step. */
export interface HeldStep {
  /** The step goes on to the target. */
  pass(): void;
  /** The source loses its connection. The target keeps its end. */
  cutSource(): void;
  /** The target will not notice the end of the source. */
  keepTarget(): void;
  /** The next bytes of the target. */
  reply(): Promise<string>;
}

/** Stands between the sources and a target, which announces its port. */
export class StepProxy {
  /** Connections that have begun since `partition`. */
  lostConnections = 0;
  private readonly server = net.createServer();
  private isPartitioned = false;
  private readonly sockets: net.Socket[] = [];
  private trap: { step: string; spring(held: HeldStep): void } | null = null;

  /** Returns its port. */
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

  /** All connections fall silent for ever, and so do new ones until `heal`. No node learns that the other has closed its end. */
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
