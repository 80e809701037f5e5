/**
 * One worker's copy of the slot table. It changes only in `sync`, so a script sees one table from its start to its end.
 */
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import type { SlotLayout, SlotNode, SlotTable } from './slot-table.ts';

/** Which commands a slot admits without further checks. `reads` means the reads of clients that have sent READONLY. */
export const FREE = { nothing: 0, reads: 1, all: 2 } as const;

const NO_LAYOUT: SlotLayout = { isUp: false, nodes: [], migrating: [], importing: [] };
const NO_OWNER = -1;
const NO_MASTER = -2;
const MYSELF = 0;

/**
 * Sets `value` for each slot of the ranges. For scattered slots, a call of `fill` for each range would be much slower.
 */
function mark(table: Int16Array | Uint8Array, ranges: SlotNode['slots'], value: number): void {
  for (const range of ranges) for (let slot = range[0]; slot <= range[1]; slot++) table[slot] = value;
}

/** An immutable index of a layout, for lookups by slot. */
export class SlotOwners {
  readonly layout: SlotLayout;
  /** The slots in the MIGRATING state on this node, each with its target node. */
  readonly targets = new Map<number, SlotNode>();
  readonly imports: ReadonlySet<number>;
  /** The owner of each slot, as an index in `layout.nodes`. */
  private readonly owners = new Int16Array(SLOTS).fill(NO_OWNER);
  private readonly master: number;

  constructor(layout: SlotLayout) {
    const { nodes, migrating, importing } = (this.layout = layout);
    const indexes = new Map(nodes.map(({ id }, index) => [id, index]));
    this.master = indexes.get(nodes[MYSELF]?.master ?? '') ?? NO_MASTER;
    for (const [index, { slots }] of nodes.entries()) mark(this.owners, slots, index);
    for (const [slot, id] of migrating)
      if (this.isMine(slot) && indexes.has(id)) this.targets.set(slot, nodes[indexes.get(id)!]);
    this.imports = new Set(importing.map(([slot]) => slot));
  }

  ownerOf(slot: number): SlotNode | null {
    return this.owners[slot] === NO_OWNER ? null : this.layout.nodes[this.owners[slot]];
  }

  isMine(slot: number): boolean {
    return this.owners[slot] === MYSELF;
  }

  /** Returns true if this node is a replica of the slot's owner. */
  isReplicated(slot: number): boolean {
    return this.owners[slot] === this.master;
  }

  hasAllKeys(slot: number): boolean {
    return this.isReplicated(slot) || (this.isMine(slot) && !this.targets.has(slot));
  }

  /** Fills `free` with the FREE value of each slot. */
  markFree(free: Uint8Array): void {
    const { isUp, nodes } = this.layout;
    free.fill(FREE.nothing);
    if (!isUp) return;
    mark(free, nodes[this.master]?.slots ?? [], FREE.reads);
    mark(free, nodes[MYSELF].slots, FREE.all);
    for (const slot of [...this.targets.keys(), ...this.imports]) free[slot] = FREE.nothing;
  }
}

/** The owners and held slots as of the last `sync`. */
export class SlotView {
  readonly table: SlotTable;
  /** The FREE value of each slot. */
  readonly free = new Uint8Array(SLOTS);
  owners = new SlotOwners(NO_LAYOUT);
  /** The result of `SlotTable.heldSlots` at the last `sync`. */
  held: ReadonlyMap<number, boolean> = new Map();
  private version = 0;

  constructor(table: SlotTable) {
    this.table = table;
  }

  /** Copies the table if it has changed. The gate calls it before each command that follows a change. */
  sync(): void {
    const { table } = this;
    if (table.version === this.version) return;
    let layout: SlotLayout;
    // Retry until the holds and the layout come from the same version of the table.
    do {
      this.version = table.version;
      this.held = table.heldSlots();
      layout = table.layout() ?? NO_LAYOUT;
    } while (table.version !== this.version);
    if (layout !== this.owners.layout) this.owners = new SlotOwners(layout);
    this.owners.markFree(this.free);
    for (const slot of this.held.keys()) this.free[slot] = FREE.nothing;
  }

  isMine(slot: number): boolean {
    return this.owners.isMine(slot);
  }

  isImporting(slot: number): boolean {
    return this.owners.imports.has(slot);
  }
}
