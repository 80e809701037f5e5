/** Draws the topology: masters or leaders, their replicas or followers with their lag, and the slot assignment. */
import type { Session } from '../login-session.ts';
import { PermittedApi } from '../permitted-api.ts';
import { usePolled } from '../polled-answer.ts';
import { Refusal } from '../refusal.tsx';
import type { ServerApi } from '../server-api.ts';
import { wholeNumber } from '../units.ts';
import {
  clusterTopology,
  raftTopology,
  replicationTopology,
  SLOTS,
  type SlotRange,
  type Topology,
  type TopologyGroup,
  type TopologyNode,
} from './topology-model.ts';

const COLOURS = ['blue', 'violet', 'green', 'orange', 'middle'];
const SHOWN_RANGES = 3;
const CLUSTER_MS = 2000;

/**
 * Renders the session's latest INFO, or nothing before the first snapshot. In cluster mode it also polls CLUSTER NODES
 * and CLUSTER SHARDS. A user who may not run CLUSTER NODES sees only this node's replication.
 */
export function TopologyView({ session }: { session: Session }) {
  const { now } = session.live.state.value;
  if (now === null) return null;
  const { info } = now;
  if (info.number('raft_enabled') === 1) return <Picture topology={raftTopology(info)} />;
  if (info.text('redis_mode') === 'cluster' && session.permitted.has('cluster|nodes'))
    return <ClusterPicture api={session.api} />;
  return <Picture topology={replicationTopology(info, location.hostname)} />;
}

async function readCluster(api: ServerApi): Promise<Topology> {
  const [nodes, shards] = await new PermittedApi(api).runAll([
    ['CLUSTER', 'NODES'],
    ['CLUSTER', 'SHARDS'],
  ]);
  if (nodes instanceof Error) throw nodes;
  // A user who may not run CLUSTER SHARDS sees no lag.
  return clusterTopology(String(nodes), shards instanceof Error ? null : shards);
}

function ClusterPicture({ api }: { api: ServerApi }) {
  const { value, error } = usePolled(CLUSTER_MS, () => readCluster(api));
  if (error !== null) return <Refusal error={error} />;
  return value === null ? null : <Picture topology={value} />;
}

function Picture({ topology: { title, note, hasSlots, groups } }: { topology: Topology }) {
  return (
    <>
      <section class="card summary" aria-labelledby="topology-title">
        <header>
          <h2 id="topology-title">{title}</h2>
          <span class="quiet">{note}</span>
        </header>
        {hasSlots ? <SlotBar groups={groups} /> : null}
      </section>
      {groups.map((group, index) => (
        <section key={group.title} class="card group" aria-label={group.title}>
          <header>
            {hasSlots ? <i class="swatch" style={{ color: colourOf(index) }} /> : null}
            <h2>{group.title}</h2>
            {hasSlots ? <span class="quiet">{slotsText(group.slots)}</span> : null}
          </header>
          <ul class="servers">
            <Branch node={group.root} />
          </ul>
        </section>
      ))}
    </>
  );
}

function colourOf(index: number): string {
  return `var(--${COLOURS[index % COLOURS.length]})`;
}

function slotCount(ranges: readonly SlotRange[]): number {
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

function slotsText(ranges: readonly SlotRange[]): string {
  if (ranges.length === 0) return 'no slots';
  const shown = ranges.slice(0, SHOWN_RANGES).map(([first, last]) => (first === last ? first : `${first}–${last}`));
  return `${wholeNumber(slotCount(ranges))} slots: ${shown.join(', ')}${ranges.length > SHOWN_RANGES ? ' …' : ''}`;
}

/**
 * Draws the slot assignment as a bar. Each group is a single SVG path, because a cluster can have thousands of slot
 * ranges.
 */
function SlotBar({ groups }: { groups: readonly TopologyGroup[] }) {
  const unserved = SLOTS - slotCount(groups.flatMap(({ slots }) => slots));
  return (
    <div class="slots">
      <svg viewBox={`0 0 ${SLOTS} 1`} preserveAspectRatio="none" aria-hidden="true">
        {groups.map(({ title, slots }, index) => (
          <path
            key={title}
            style={{ fill: colourOf(index) }}
            d={slots.map(([first, last]) => `M${first} 0H${last + 1}V1H${first}z`).join('')}
          />
        ))}
      </svg>
      <p>
        <span class="quiet">0</span>
        {unserved > 0 ? <span class="problem">{wholeNumber(unserved)} slots have no master</span> : null}
        <span class="quiet">{SLOTS - 1}</span>
      </p>
    </div>
  );
}

function Branch({ node: { address, role, isSelf, problem, facts, copies } }: { node: TopologyNode }) {
  return (
    <li class={problem === undefined ? undefined : 'broken'}>
      <div class={isSelf ? 'server self' : 'server'}>
        <p>
          <bdi class="code strong">{address}</bdi>
        </p>
        <p class="tags">
          {role === '' ? null : <span class={`tag ${role}`}>{role}</span>}
          {isSelf ? <span class="tag">this server</span> : null}
          {problem === undefined ? null : <span class="tag bad">{problem}</span>}
        </p>
        {facts.length === 0 ? null : <p class="quiet">{facts.join(' · ')}</p>}
      </div>
      {copies.length === 0 ? null : (
        <ul>
          {copies.map((copy, index) => (
            <Branch key={`${index} ${copy.address}`} node={copy} />
          ))}
        </ul>
      )}
    </li>
  );
}
