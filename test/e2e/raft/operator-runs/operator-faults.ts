/**
 * The disruptions that operators and orchestrators cause in a group. Each function returns once all servers are running
 * again. The group must then recover by itself.
 */
import { cpSync, renameSync, rmSync } from 'node:fs';
import type { Command } from '../../../support/resp-client.ts';
import { pauseFor } from '../../../support/wait-until.ts';
import type { Roll } from '../../checkers/list-append-clients.ts';
import type { GroupMachine } from '../fault-runs/group-machine.ts';
import type { PacedLoad } from '../fault-runs/paced-load.ts';
import { pick } from '../fault-runs/run-plan.ts';
import type { ListedGroup } from './listed-group.ts';
import type { OperatorPlan } from './operator-plan.ts';

export interface Scene {
  readonly group: ListedGroup;
  readonly load: PacedLoad;
  readonly plan: OperatorPlan;
  readonly roll: Roll;
  readonly victim: GroupMachine;
}

type Fault = (scene: Scene) => Promise<void>;

/**
 * The ways to stop a server. With 'vanishes', its packets are dropped before it is killed, so the other members do not
 * see its connections close.
 */
const ENDS = ['SIGTERM', 'SIGKILL', 'vanishes'] as const;

/** Stops the server on `machine`, and moves the machine to `address` if one is given. */
async function stop({ group }: Scene, machine: GroupMachine, end: (typeof ENDS)[number], address?: string) {
  const { host } = machine;
  group.note(`host ${host}: ${end}${address ? `, moves to ${address}` : ''}`);
  const others = [...group.machines.keys()].filter((other) => other !== host);
  const reconnect = end === 'vanishes' ? await group.network.filter([host], others) : null;
  await machine.end(end === 'SIGTERM' ? end : 'SIGKILL');
  group.publishNames();
  if (address) await group.network.move(host, address);
  await reconnect?.();
}

const sometimesNewAddress = ({ group, roll }: Scene) => (roll(2) === 0 ? group.network.unusedAddress() : undefined);

async function moveOne(scene: Scene): Promise<void> {
  const { group, roll, victim } = scene;
  await stop(scene, victim, pick(roll, ENDS), group.network.unusedAddress());
  await group.launch(victim);
}

/**
 * Restarts all members at new addresses. Members listed by name may also swap addresses, which the guide forbids if
 * `raft-peers` lists IP addresses.
 */
async function moveAll(scene: Scene): Promise<void> {
  const { group, plan, roll } = scene;
  const { machines, network } = group;
  const swaps = roll(2) === 0 && plan.listsNames;
  const addresses = machines.map((_, i) => (swaps ? machines[(i + 1) % 3].address : network.unusedAddress()));
  const end = pick(roll, ['SIGTERM', 'SIGKILL'] as const);
  await Promise.all(machines.map((machine) => stop(scene, machine, end)));
  group.note(`the addresses become ${addresses}`);
  for (const { host } of machines) await network.move(host, addresses[host]);
  for (const machine of inSomeOrder(scene)) {
    await group.launch(machine);
    await pauseFor(roll(2) * roll(plan.electionMs));
  }
}

async function wipeDisk(scene: Scene): Promise<void> {
  const { group, roll, victim } = scene;
  await stop(scene, victim, pick(roll, ENDS), sometimesNewAddress(scene));
  victim.wipe();
  await group.launch(victim);
}

/**
 * Copies the data directory while the server is stopped, like a volume snapshot. Returns a function that restores the
 * copy.
 */
function copyDisk(machine: GroupMachine): () => void {
  const copy = `${machine.directory}-copy`;
  machine.signal('SIGSTOP');
  cpSync(machine.directory, copy, { recursive: true });
  machine.signal('SIGCONT');
  return () => {
    rmSync(machine.directory, { recursive: true });
    renameSync(copy, machine.directory);
  };
}

async function restoreOldCopy(scene: Scene): Promise<void> {
  const { group, load, roll, victim } = scene;
  const putBack = copyDisk(victim);
  await load.untilProgress('after the copy');
  await stop(scene, victim, pick(roll, ENDS));
  putBack();
  // Wait until the other members have caught up. A restored copy and a lagging member would form a majority that lacks
  // acknowledged writes, a case that the guarantee excludes.
  await group.untilCurrent();
  await group.launch(victim);
}

function inSomeOrder({ group, roll }: Scene): GroupMachine[] {
  const rest = [...group.machines];
  return group.machines.map(() => rest.splice(roll(rest.length), 1)[0]);
}

/**
 * Performs a rolling restart, stopping the next member as soon as /readyz of the previous member returns 200. The two
 * running members must then be able to serve on their own.
 */
async function restartInTurn(scene: Scene): Promise<void> {
  const { group, load, roll } = scene;
  const moves = roll(2) === 0;
  for (const machine of inSomeOrder(scene)) {
    await stop(scene, machine, 'SIGTERM', moves ? group.network.unusedAddress() : undefined);
    await load.untilProgress(`without host ${machine.host}`);
    machine.program = null;
    await group.launch(machine);
    await group.untilReady(machine);
  }
}

/**
 * Fills the disks, and waits until their members report `disk-full`. Sometimes also restarts the victim, as an
 * orchestrator might. Returns a function that frees the space.
 */
async function fillDisks(scene: Scene, machines: GroupMachine[]): Promise<() => void> {
  const { group, roll, victim } = scene;
  const repairs = machines.map((machine) => machine.fillDisk());
  const untilFull = (machine: GroupMachine) =>
    group.until(`disk-full at host ${machine.host}`, async () =>
      /^503 (.*\n)*disk-full:/.test(await group.readiness(machine)),
    );
  for (const machine of machines) await untilFull(machine);
  if (roll(3) === 0) {
    await stop(scene, victim, pick(roll, ENDS));
    await group.launch(victim);
    await untilFull(victim);
  }
  return () => {
    group.note('the space is free again');
    for (const repair of repairs) repair();
  };
}

/** Repeats the command on all members until the JSON form of a reply matches `wanted`. */
function untilReply({ group }: Scene, command: Command, wanted: RegExp): Promise<void> {
  return group.until(`${wanted} for ${command.join(' ')}`, async () => {
    for (const machine of group.machines) if (wanted.test(JSON.stringify(await machine.ask(...command)))) return true;
    return false;
  });
}

async function fillOneDisk(scene: Scene): Promise<void> {
  const free = await fillDisks(scene, [scene.victim]);
  await untilReply(scene, ['SET', 'probe', 'written'], /^"OK"$/);
  await scene.load.untilProgress('with a full disk');
  free();
}

async function fillAllDisks(scene: Scene): Promise<void> {
  await untilReply(scene, ['SET', 'probe', 'kept'], /^"OK"$/);
  const free = await fillDisks(scene, scene.group.machines);
  await untilReply(scene, ['SET', 'refused', 'x'], /NOSPACE/);
  await untilReply(scene, ['GET', 'probe'], /^"kept"$/);
  await untilReply(scene, ['DEL', 'probe'], /^\d$/);
  await untilReply(scene, ['GET', 'probe'], /^null$/);
  free();
  await untilReply(scene, ['SET', 'probe', 'again'], /^"OK"$/);
}

const atFirstMember =
  (fault: Fault): Fault =>
  (scene) =>
    fault({ ...scene, victim: scene.group.machines[0] });

/**
 * In a run with this fault, the group starts with the previous version, and a rolling restart upgrades each member to
 * the current version.
 */
export const UPGRADE = 'upgrade';

export const OPERATOR_FAULTS: Readonly<Record<string, Fault>> = {
  'new address': moveOne,
  'new addresses everywhere': moveAll,
  'wiped disk': wipeDisk,
  'wiped first disk': atFirstMember(wipeDisk),
  'stale disk': restoreOldCopy,
  'stale first disk': atFirstMember(restoreOldCopy),
  'full disk': fillOneDisk,
  'full disks everywhere': fillAllDisks,
  'rolling restart': restartInTurn,
  [UPGRADE]: restartInTurn,
};

/** Faults that no group can survive. They verify that the checks detect data loss. */
export const FATAL_FAULTS: Readonly<Record<string, Fault>> = {
  'stale disks everywhere': async (scene) => {
    const { group, load } = scene;
    const copies = group.machines.map(copyDisk);
    await load.untilProgress('after the copies');
    await Promise.all(group.machines.map((machine) => stop(scene, machine, 'SIGKILL')));
    for (const putBack of copies) putBack();
    for (const machine of group.machines) await group.launch(machine);
  },
};
