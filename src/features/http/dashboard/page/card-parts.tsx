/** Components for cards that list named values. */
import type { ComponentChildren } from 'preact';
import { percent } from './units.ts';

interface PartProps {
  readonly title: string;
  readonly state: string;
  readonly isBad?: boolean;
  readonly progress?: number;
  readonly children: ComponentChildren;
}

/** Shows one section of a card: a title, a status tag, an optional progress bar, and its `Fact` children. */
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
