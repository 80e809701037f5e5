/** The parts of cards that list facts. */
import type { ComponentChildren } from 'preact';
import { percent } from './units.ts';

interface PartProps {
  readonly title: string;
  readonly state: string;
  readonly isBad?: boolean;
  readonly progress?: number;
  readonly children: ComponentChildren;
}

/** Shows one subject of a card: its state, and the facts that are its children. */
export function Part({ title, state, isBad = false, progress, children }: PartProps) {
  return (
    <div class="part">
      <h3>
        {title} <span class={isBad ? 'tag bad' : 'tag'}>{state}</span>
      </h3>
      {progress === undefined ? null : <progress value={progress} aria-label={`${title}: ${percent(progress)}`} />}
      <dl>{children}</dl>
    </div>
  );
}

/** Shows a value under its name. */
export function Fact({ name, children }: { name: string; children: ComponentChildren }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}
