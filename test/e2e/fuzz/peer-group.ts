/**
 * A Redis or Valkey master with two replicas: Skein, and a control of the master's own kind. The peers replicate some
 * odd commands wrongly. A difference counts as such a defect only if the control has exactly the result of Skein.
 */
import { once } from 'node:events';
import net from 'node:net';
import type { RespClient } from '../../support/resp-client.ts';
import { type ReferenceName, referenceServer, SKEIN } from '../../support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { untilShown } from '../replication/info-waits.ts';
import { infoField } from '../replication/scripted-master.ts';
import { DATABASES } from './argument-values.ts';
import { differencesOf, readPortableData } from './data-digests.ts';

const OPTIONS = {
  databases: DATABASES,
  'enable-debug-command': 'yes',
  'proto-max-bulk-len': '1mb',
  'repl-diskless-sync-delay': 0,
  'sanitize-dump-payload': 'yes',
};

interface Comparison {
  /** What is wrong with Skein. */
  readonly problems: string[];
  /** The differences from the master that Skein and the control share. */
  readonly peerDefects: string[];
  /** True if Skein has stopped at a command that it could not apply. */
  readonly hasStopped: boolean;
}

const isEqual = ({ problems, peerDefects }: Comparison): boolean => problems.length + peerDefects.length === 0;

/** Waits until a replica has reached `offset`. Returns Skein's `master_apply_error` if it stops before. */
async function untilApplied(atReplica: RespClient, offset: number): Promise<string | undefined> {
  let error: string | undefined;
  const hasEnded = async (): Promise<boolean> => {
    error = await infoField(atReplica, 'master_apply_error');
    return error !== undefined || Number(await infoField(atReplica, 'slave_repl_offset')) >= offset;
  };
  await waitUntil('the end of the round at the replica', hasEnded, TIMEOUT_MS, 1);
  return error;
}

export class PeerGroup {
  /** The control's MONITOR output, which shows the replication stream of this round. */
  stream = '';
  readonly master: ServerProcess;
  readonly atMaster: RespClient;
  private readonly atControl: RespClient;
  private readonly atSkein: RespClient;

  private constructor(master: ServerProcess, clients: RespClient[]) {
    this.master = master;
    [this.atMaster, this.atControl, this.atSkein] = clients;
  }

  static async start(servers: ServerGroup, name: ReferenceName): Promise<PeerGroup> {
    const command = referenceServer(name)!;
    const master = await servers.start({ command, options: OPTIONS });
    const options = { ...OPTIONS, replicaof: ['127.0.0.1', master.port] };
    const [control, skein] = await Promise.all([
      servers.start({ command, options }),
      servers.start({ command: SKEIN, options, skeinOptions: { workers: 1, shards: 2 } }),
    ]);
    const clients = await Promise.all([master, control, skein].map((server) => server.connect(3)));
    for (const client of clients.slice(1)) await untilShown(client, /master_link_status:up/);
    const group = new PeerGroup(master, clients);
    // The connection ends with an error when the control is killed.
    const monitor = net.connect(control.port, '127.0.0.1').on('error', () => {});
    monitor.on('data', (bytes: Buffer) => (group.stream += bytes.toString('latin1'))).write('MONITOR\r\n');
    await once(monitor, 'data');
    return group;
  }

  async beginRound(): Promise<void> {
    await this.atControl.must('CONFIG', 'RESETSTAT');
    this.stream = '';
  }

  /** Makes both replicas load a snapshot of the master. */
  private async synchronizeFully(): Promise<void> {
    for (const replica of [this.atControl, this.atSkein]) {
      // A promotion changes the replication id, so no partial synchronization is possible.
      await replica.must('REPLICAOF', 'NO', 'ONE');
      await replica.must('REPLICAOF', '127.0.0.1', this.master.port);
      await untilShown(replica, /master_link_status:up|master_apply_error/);
    }
  }

  /**
   * Compares the data once the replicas have all commands of the master. With `checksSnapshot`, equal data is compared
   * again after a full synchronization.
   */
  async compare(checksSnapshot: boolean): Promise<Comparison> {
    let result = await this.compareOnce();
    if (!isEqual(result) && !result.hasStopped) {
      await this.untilExpiredFieldsAreRemoved();
      result = await this.compareOnce();
    }
    if (!isEqual(result) || !checksSnapshot) return result;
    await this.synchronizeFully();
    return this.compareOnce();
  }

  /**
   * HPERSIST and HPEXPIREAT skip an expired field on the master, but their records name it. A replica must not judge
   * that by its own clock, so it has the field until the master removes it and sends HDEL.
   */
  private async untilExpiredFieldsAreRemoved(): Promise<void> {
    const { atMaster } = this;
    for (let db = 0; db < DATABASES; db++) {
      await atMaster.must('SELECT', db);
      for (const key of (await atMaster.must('KEYS', '*')) as string[]) {
        if ((await atMaster.must('TYPE', key)) !== 'hash') continue;
        // HLEN counts expired fields, and HKEYS leaves them out.
        const hasNone = async (): Promise<boolean> =>
          ((await atMaster.must('HKEYS', key)) as string[]).length === (await atMaster.must('HLEN', key));
        await waitUntil('the removal of expired fields', hasNone);
      }
    }
  }

  private async compareOnce(): Promise<Comparison> {
    const expected = await readPortableData(this.atMaster, DATABASES);
    const offset = Number(await infoField(this.atMaster, 'master_repl_offset'));
    const error = await untilApplied(this.atSkein, offset);
    await untilApplied(this.atControl, offset);
    if (error !== undefined) {
      const isShared = await this.hasControlFailed(/the command '(\S+)'/.exec(error)?.[1]);
      const texts = [`the replica has stopped: ${error}`];
      return { problems: isShared ? [] : texts, peerDefects: isShared ? texts : [], hasStopped: true };
    }
    const found = await readPortableData(this.atSkein, DATABASES);
    const differences = differencesOf(expected, found);
    const atControl = differences.length === 0 ? found : await readPortableData(this.atControl, DATABASES);
    const own = new Set(differencesOf(atControl, found).map(({ name }) => name));
    return {
      problems: differences.filter(({ name }) => own.has(name)).map(({ text }) => text),
      peerDefects: differences.filter(({ name }) => !own.has(name)).map(({ name }) => name),
      hasStopped: false,
    };
  }

  /** Returns true if the control has refused this command since the beginning of the round. */
  private async hasControlFailed(command: string | undefined): Promise<boolean> {
    const lines = String(await this.atControl.must('INFO', 'commandstats')).split('\n');
    return lines.some((line) => line.startsWith(`cmdstat_${command}:`) && /(rejected|failed)_calls=[1-9]/.test(line));
  }

  async hasPeerCrashed(): Promise<boolean> {
    const pings = await Promise.allSettled([this.atMaster.call('PING'), this.atControl.call('PING')]);
    return pings.some(({ status }) => status === 'rejected');
  }
}
