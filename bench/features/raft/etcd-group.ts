/** Three etcd processes with default settings. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../../../test/support/free-port.ts';
import { TIMEOUT_MS, waitUntil } from '../../../test/support/wait-until.ts';
import { GrpcConnection, withLength } from './grpc-connection.ts';
import { MEMBERS, type MeasuredGroup, type ReadMode, type StoreClient, VALUE } from './measured-group.ts';

/** Protobuf encodings of the fields of etcd's PutRequest and RangeRequest. */
const KEY_FIELD = '\x0a';
const VALUE_FIELD = `\x12${withLength(VALUE)}`;
const SERIALIZABLE = '\x38\x01';

const url = (port: number) => `http://127.0.0.1:${port}`;

export function etcdVersion(): string {
  return String(/[\d.]+/.exec(String(execFileSync('etcd', ['--version']))));
}

export class EtcdGroup implements MeasuredGroup {
  readonly name = 'etcd';
  readonly modes = ['index', 'stale'] as const;
  private readonly directory = mkdtempSync(join(tmpdir(), 'skein-etcd-'));
  private readonly ports: { client: number; peer: number }[] = [];
  private readonly processes: ChildProcess[] = [];

  get pids(): number[] {
    return this.processes.map(({ pid }) => pid!);
  }

  async start(): Promise<void> {
    while (this.ports.length < MEMBERS) this.ports.push({ client: await freePort(), peer: await freePort() });
    await Promise.all(this.ports.map((_, member) => this.restart(member)));
  }

  restart(member: number): Promise<unknown> {
    const { client, peer } = this.ports[member];
    const args = Object.entries({
      name: `m${member}`,
      'listen-client-urls': url(client),
      'advertise-client-urls': url(client),
      'listen-peer-urls': url(peer),
      'initial-advertise-peer-urls': url(peer),
      'initial-cluster': this.ports.map((ports, i) => `m${i}=${url(ports.peer)}`).join(),
    }).map(([name, value]) => `--${name}=${value}`);
    this.processes[member] = spawn('setpriv', ['--pdeathsig', 'KILL', 'etcd', ...args], {
      cwd: this.directory,
      stdio: 'ignore',
    });
    return this.leader();
  }

  async leader(): Promise<number> {
    let all: string[] = [];
    const metricsAt = (port: number) => fetch(`${url(port)}/metrics`).then((response) => response.text(), String);
    const leads = (metrics: string) => metrics.includes('\netcd_server_is_leader 1');
    const agree = async () => {
      all = await Promise.all(this.ports.map(({ client }) => metricsAt(client)));
      return all.some(leads) && all.every((metrics) => metrics.includes('\netcd_server_has_leader 1'));
    };
    await waitUntil('a leader of etcd', agree, TIMEOUT_MS, 200);
    return all.findIndex(leads);
  }

  async connect(member: number, mode: ReadMode): Promise<StoreClient> {
    const connection = await GrpcConnection.connect(this.ports[member].client);
    const options = mode === 'stale' ? SERIALIZABLE : '';
    return {
      write: (key) => connection.call('/etcdserverpb.KV/Put', KEY_FIELD + withLength(key) + VALUE_FIELD),
      read: async (key) => {
        const reply = await connection.call('/etcdserverpb.KV/Range', KEY_FIELD + withLength(key) + options);
        if (!reply.includes(VALUE)) throw new Error(`etcd did not return the value of ${key}`);
      },
      close: () => connection.close(),
    };
  }

  async kill(member: number): Promise<void> {
    if (this.processes[member].kill('SIGKILL')) await once(this.processes[member], 'exit');
  }

  async remove(): Promise<void> {
    for (const member of this.processes.keys()) await this.kill(member);
    rmSync(this.directory, { recursive: true });
  }
}
