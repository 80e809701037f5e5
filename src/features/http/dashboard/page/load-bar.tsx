import { percent } from './units.ts';

interface LoadBarProps {
  /** The share of one core. It can exceed 1 for commands that run on several cores. */
  readonly share: number;
  /** Replaces the percentage, and turns off the warning colours. */
  readonly text?: string;
}

/** Shows a share as a bar and as a number. */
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
