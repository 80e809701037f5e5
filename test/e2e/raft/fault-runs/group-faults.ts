/**
 * The faults that can be injected into a group. Each function injects a fault and returns a function that repairs it.
 * To add a fault, add an entry to FAULTS.
 */
import type { Roll } from '../../checkers/list-append-clients.ts';
import type { GroupMachine } from './group-machine.ts';
import type { MachineGroup } from './machine-group.ts';
import { pick, type RunPlan } from './run-plan.ts';
import type { Repair } from './switched-network.ts';

export interface Scene {
  readonly group: MachineGroup;
  readonly plan: RunPlan;
  readonly roll: Roll;
  /** A member that no other fault is affecting. */
  readonly victim: GroupMachine;
}

type Fault = (scene: Scene) => Promise<Repair>;

const hostsBut = ({ group }: Scene, hosts: number[]) => [...group.machines.keys()].filter((h) => !hosts.includes(h));
const others = (scene: Scene) => hostsBut(scene, [scene.victim.host]);
const otherMember = ({ group, victim, roll }: Scene) =>
  pick(
    roll,
    group.members.filter((member) => member !== victim),
  );

async function together(faults: Promise<Repair>[]): Promise<Repair> {
  const repairs = await Promise.all(faults);
  return () => Promise.all(repairs.map((repair) => repair()));
}

function between({ group: { network } }: Scene, side: number[], rest: number[], action?: string): Promise<Repair> {
  return together([network.filter(side, rest, action), network.filter(rest, side, action)]);
}

const around =
  (action: string): Fault =>
  (scene) =>
    between(scene, [scene.victim.host], others(scene), action);

async function endProcess(machine: GroupMachine, signal: 'SIGKILL' | 'SIGTERM'): Promise<Repair> {
  machine.isTaken = true;
  await machine.end(signal);
  return () => machine.start();
}

/**
 * Simulates a power failure. Kills all processes before it cuts the power to the disks, so that no process observes a
 * disk error.
 */
async function cutPower(machines: GroupMachine[]): Promise<Repair> {
  const restart = await together(machines.map((machine) => endProcess(machine, 'SIGKILL')));
  for (const { disk } of machines) disk.cutPower();
  return () => Promise.all(machines.map(({ disk }) => disk.restore())).then(restart);
}

async function failDisk({ victim }: Scene): Promise<Repair> {
  victim.isTaken = true;
  victim.disk.cutPower();
  return async () => {
    // The member may already have exited, because it exits when it needs to read its files and the read fails.
    await victim.end('SIGKILL', /(Raft cannot go on|The data cannot be loaded): .*(EIO|EROFS)/);
    await victim.disk.restore();
    await victim.start();
  };
}

async function fillDisk({ victim }: Scene): Promise<Repair> {
  victim.isTaken = true;
  const free = victim.fillDisk();
  return async () => free();
}

async function freeze({ victim }: Scene): Promise<Repair> {
  victim.isTaken = true;
  victim.signal('SIGSTOP');
  return async () => victim.signal('SIGCONT');
}

/**
 * Sends an administrative command without waiting, and records its reply. The command may fail because of a concurrent
 * fault.
 */
async function order({ group }: Scene, machine: GroupMachine, ...command: string[]): Promise<Repair> {
  void machine
    .ask(...command)
    .then((reply) => group.note(`${command.join(' ')} at host ${machine.host}: ${JSON.stringify(reply)}`));
  return async () => {};
}

async function addMember({ group, victim }: Scene, spare: GroupMachine): Promise<Repair> {
  spare.isTaken = true;
  await spare.join(victim);
  return () => group.untilAllVote();
}

async function removeMember(scene: Scene): Promise<Repair> {
  const { group, victim } = scene;
  let name = '';
  // The victim may still be starting.
  await group.until(`the id of host ${victim.host}`, async () => {
    name = String(await victim.ask('CLUSTER', 'MYID'));
    return /^(?!0{8})\w{40}$/.test(name);
  });
  await order(scene, otherMember(scene), 'CLUSTER', 'FORGET', name);
  return async () => {
    victim.isMember = false;
    await group.until(`host ${victim.host} is removed`, async () => {
      for (const member of group.members) await member.ask('CLUSTER', 'FORGET', name);
      return group.allVote();
    });
    await victim.end('SIGKILL');
  };
}

/**
 * The repair of this fault waits until the group is healthy, so the fault is injected before any overlapping fault and
 * repaired after it.
 */
export const MEMBERSHIP = 'change of members';
export const SPLIT = 'split';

export const FAULTS: Readonly<Record<string, Fault>> = {
  isolation: around('drop'),
  partition: (scene) => {
    const side = [scene.victim.host, otherMember(scene).host];
    return between(scene, side, hostsBut(scene, side));
  },
  'cut link': (scene) => between(scene, [scene.victim.host], [otherMember(scene).host]),
  'loss inwards': (scene) => scene.group.network.filter(others(scene), [scene.victim.host]),
  'loss outwards': (scene) => scene.group.network.filter([scene.victim.host], others(scene)),
  'random loss': around('numgen random mod 100 lt 20 drop'),
  'reset connections': around('ip protocol tcp numgen random mod 100 lt 5 reject with tcp reset'),
  SIGSTOP: freeze,
  'kill -9': ({ victim }) => endProcess(victim, 'SIGKILL'),
  SIGTERM: ({ victim }) => endProcess(victim, 'SIGTERM'),
  'power failure': ({ victim }) => cutPower([victim]),
  'power failure everywhere': ({ group }) => cutPower(group.members.filter(({ isTaken }) => !isTaken)),
  'failed disk': failDisk,
  'full disk': fillDisk,
  'hand-over': (scene) => order(scene, otherMember(scene), 'CLUSTER', 'FAILOVER'),
  compaction: (scene) => together(scene.group.members.map((member) => order(scene, member, 'BGREWRITEAOF'))),
  [SPLIT]: (scene) => {
    const count = String(scene.plan.regions);
    return together(scene.group.members.map((member) => order(scene, member, 'CONFIG', 'SET', 'raft-regions', count)));
  },
  [MEMBERSHIP]: (scene) => {
    const spare = scene.group.machines.find(({ isMember }) => !isMember);
    return spare ? addMember(scene, spare) : removeMember(scene);
  },
};
