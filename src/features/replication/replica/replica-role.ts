/** The acceptor's part in switching between the master and replica roles. */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { switchRole } from './role-switch.ts';

type ReplicaRoleDeps = Pick<Acceptor, 'host' | 'settings' | 'access' | 'stream' | 'supervisor' | 'log'>;

/** Applies the setting replicaof under all latches, and then notifies the workers. */
export class ReplicaRole {
  private readonly deps: ReplicaRoleDeps;
  /** The last applied value of the setting replicaof: `host port`, or ''. */
  private master = '';
  /** The most recent role change. Chaining on this promise serializes the changes. */
  private last: Promise<void> = Promise.resolve();

  constructor(deps: ReplicaRoleDeps) {
    this.deps = deps;
  }

  /** Updates the role after replicaof or a related setting has changed. */
  follow(): Promise<void> {
    this.last = this.last.then(() => this.followNow());
    return this.last;
  }

  private async followNow(): Promise<void> {
    const { host, settings, access, stream, supervisor, log } = this.deps;
    await underAllLatchesSoon(access, () => switchRole(settings, access, stream, host.random));
    const master = settings.text('replicaof');
    const hasChanged = master !== this.master;
    this.master = master;
    if (hasChanged) log.line('notice', master === '' ? 'MASTER MODE enabled' : `REPLICAOF ${master} enabled`);
    supervisor.broadcast({ kind: 'follow', hasNewMaster: hasChanged && master !== '' });
  }
}
