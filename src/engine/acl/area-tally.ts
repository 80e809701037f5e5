/**
 * Collects the areas (dictionary-scopes.ts) of all users. The first write after a change of a user needs the result
 * under its latch, so only the users that have changed are read again.
 */
import { type Area, type AreaPolicy, areaName } from './dictionary-scopes.ts';
import type { Selector } from './selector.ts';

/** Reads the current users. */
export interface UserRules {
  names(): Iterable<string>;
  /** Returns the rules of a user, or null if it does not exist. */
  textOf(name: string): string | null;
  selectorsOf(text: string): readonly Selector[];
}

interface CountedArea {
  readonly id: string;
  readonly area: Area;
  uses: number;
}

/** One thread's count of the areas of a policy. */
export class AreaTally<Result> {
  /** The result of the last `update`, or null if a user has changed since. */
  result: Result | null = null;
  private readonly policy: AreaPolicy<Result>;
  private readonly byId = new Map<string, CountedArea>();
  private readonly byUser = new Map<string, readonly CountedArea[]>();
  /** The users that have changed since the last `update`, or null for all. */
  private changed: Set<string> | null = null;

  constructor(policy: AreaPolicy<Result>) {
    this.policy = policy;
  }

  markChanged(name: string): void {
    this.result = null;
    this.changed?.add(name);
  }

  update(users: UserRules): Result {
    const { byId, byUser, policy } = this;
    // Of users that differ only in their passwords, one is parsed.
    const parsed = new Map([['', [] as Area[]]]);
    for (const name of this.changed ?? users.names()) {
      for (const counted of byUser.get(name) ?? []) if (--counted.uses === 0) byId.delete(counted.id);
      const text = users.textOf(name)?.replaceAll(/ #\w+/g, '') ?? '';
      const areas = parsed.get(text) ?? users.selectorsOf(text).flatMap((selector) => policy.areasOf(selector));
      parsed.set(text, areas);
      if (areas.length === 0) byUser.delete(name);
      else
        byUser.set(
          name,
          areas.map((area) => this.count(area)),
        );
    }
    this.changed = new Set();
    return (this.result = policy.resultOf(byId.values().map(({ area }) => area)));
  }

  private count(area: Area): CountedArea {
    const id = `${area.isBlind} ${areaName(area)}`;
    const counted = this.byId.get(id) ?? { id, area, uses: 0 };
    this.byId.set(id, counted);
    counted.uses++;
    return counted;
  }
}
