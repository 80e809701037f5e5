import type uPlot from 'uplot';
import { onThemeChange } from '../theme-choice.tsx';
import { sizeOf } from './chart-options.ts';

/** Keeps a plot at the size of `element` and in the colours of the theme. Returns a function that destroys the plot. */
export function fitToPage(plot: uPlot, element: HTMLElement): () => void {
  const resized = new ResizeObserver(() => plot.setSize(sizeOf(element)));
  resized.observe(element);
  const endColours = onThemeChange(() => plot.redraw(false));
  return () => {
    resized.disconnect();
    endColours();
    plot.destroy();
  };
}
