/** Gives each test of a file a scripted master, and starts Skein replicas of it. */
import { afterEach, beforeEach } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { ScriptedMaster, snapshotOf } from './scripted-master.ts';

export class ScriptedReplicas {
  readonly servers = new ServerGroup();
  master = new ScriptedMaster();

  constructor() {
    beforeEach(async () => {
      this.master = await new ScriptedMaster().listen();
    });
    afterEach(async () => {
      await this.servers.removeAll();
      this.master.close();
    });
  }

  /** Starts a replica and waits until it has loaded `snapshot`. */
  async start(options: Options = {}, snapshot = snapshotOf({})) {
    const all = { workers: 2, shards: 4, 'enable-debug-command': 'yes', replicaof: this.master.address, ...options };
    const replica = await this.servers.start({ command: SKEIN, options: all });
    const link = await (await this.master.next()).fullSync(snapshot);
    return { replica, link, client: await replica.connect() };
  }
}
