/** The ways in which servers work together. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Reply } from '../../../support/reply-reader.ts';
import type { EventName } from '../events.ts';
import type { ClientPlan, Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life, Server } from '../server.ts';
import { Cluster } from './cluster.ts';
import { RaftGroup } from './raft.ts';
import { Replicas } from './replicas.ts';
import { SingleServer } from './single.ts';

export interface Topology {
  /** False if a keyless command such as KEYS sees only some of the slots. */
  readonly seesAllKeys: boolean;
  /** Connects the servers to each other, once all are serving for the first time. */
  form?(): Promise<void>;
  /** Returns the server to which a client connects after it has lost `failures` connections. */
  entryFor(client: ClientPlan, failures: number): Server;
  /** Returns a server that accepts writes, as far as is known. */
  leader(choice: SeededChoice): Server;
  /** Opens the loss window that the end of a process causes, if it causes one. */
  onEnd(life: Life): void;
  /** Is told of each fault before it begins. */
  onFault?(): void;
  /** Is told of each line that a server logs. */
  onLog?(line: string): void;
  /** Does what an operator does once the faults are over. Returns what is still wrong, or null. */
  settle(): Promise<string | null>;
  /** Returns what still keeps the servers from working at once, although they have settled, or null. */
  findUnready?(): Promise<string | null>;
  /** Returns the sets of servers that must have equal data, once `settle` has succeeded. The source is the first. */
  copies(): Server[][];
  /** Gives the server, or its replica, an empty disk and returns true, if the others can spare the data. */
  loseDisk?(server: Server): boolean;
  /** Removes a server from the others, and later adds it with an empty disk. Resolves with the removal's reply. */
  replace?(server: Server, choice: SeededChoice): Promise<Reply>;
  failOver?(choice: SeededChoice): Promise<unknown>;
  forceFailOver?(choice: SeededChoice): Promise<unknown>;
  /** Changes which server holds or follows what. */
  reshape?(choice: SeededChoice): Promise<unknown>;
}

interface TopologyKind {
  new (run: Run): Topology;
  /** The events for which the topology exists. Seeds draw them more often. */
  readonly usualEvents: readonly EventName[];
  /** Returns the settings of each server. `drawSettings` draws those that do not depend on the topology. */
  configure(choice: SeededChoice, drawSettings: () => Settings): Settings[];
}

export type TopologyName = 'single' | 'replicas' | 'raft' | 'cluster';

export const TOPOLOGIES: Readonly<Record<TopologyName, TopologyKind>> = {
  single: SingleServer,
  replicas: Replicas,
  raft: RaftGroup,
  cluster: Cluster,
};
