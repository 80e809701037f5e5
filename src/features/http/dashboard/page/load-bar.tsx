import { percent } from './units.ts';

interface LoadBarProps {
  /** Commands that run on several cores can have more than 1 of a core. */
  readonly share: number;
  /** In place of the percentage; the colour has no meaning then. */
  readonly text?: string;
}

/** A share as a bar and as a number. */
export function LoadBar({ share, text }: LoadBarProps) {
  const level = text !== undefined || share < 0.7 ? '' : share < 0.9 ? 'high' : 'full';
  return (
    <div class="load">
      <div class="track" aria-hidden="true">
        <div class={`bar ${level}`} style={{ width: `${Math.min(100, share * 100).toFixed(1)}%` }} />
      </div>
      <span class="number">{text ?? shareText(share)}</span>
    </div>
  );
}

function shareText(share: number): string {
  return share > 0 && share < 0.001 ? '< 0.1 %' : percent(Number(share.toFixed(3)));
}
