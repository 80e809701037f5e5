/** Draws the results of `npm run bench -- mix` with ECharts: a panel for each load, a bar for each server. */
import { init } from 'echarts';

export interface Panel {
  readonly title: string;
  /** Redis comes first. */
  readonly bars: readonly { readonly server: string; readonly perSecond: number }[];
}

const WIDTH = 760;
const LEFT = 140;
const TOP = 40;
const BAR = 22;
const HEAD = 32;
/** Readable on a light page and on a dark one. */
const COLORS = { text: '#768390', redis: '#8c959f', skein: '#218bff' };

function seriesOf({ bars }: Panel, index: number): object {
  const data = bars.map(({ perSecond }, i) => {
    const factor = i === 0 ? '' : ` · ${(perSecond / bars[0].perSecond).toFixed(2)}×`;
    const formatter = `${Number(perSecond.toPrecision(3)).toLocaleString('en')}/s${factor}`;
    return {
      value: perSecond,
      itemStyle: { color: i === 0 ? COLORS.redis : COLORS.skein, borderRadius: 2 },
      label: { show: true, position: 'right', color: COLORS.text, formatter },
    };
  });
  return { type: 'bar', xAxisIndex: index, yAxisIndex: index, silent: true, data };
}

/** Returns SVG. Each panel has its own scale, from zero. */
export function mixChart(title: string, panels: readonly Panel[], footnote: string): string {
  const height = BAR * panels[0].bars.length;
  const topOf = (panel: number) => TOP + panel * (HEAD + height);
  const caption = (text: string, top: number, fontSize: number, fontWeight = 'bold') => ({
    text,
    top,
    left: LEFT,
    padding: 0,
    textStyle: { color: COLORS.text, fontSize, fontWeight },
  });
  const chart = init(null, null, { renderer: 'svg', ssr: true, width: WIDTH, height: topOf(panels.length) + 20 });
  chart.setOption({
    animation: false,
    title: [
      caption(title, 8, 15),
      ...panels.map((panel, i) => caption(panel.title, topOf(i), 13)),
      caption(footnote, topOf(panels.length), 11, 'normal'),
    ],
    grid: panels.map((_, i) => ({ left: LEFT, right: 140, top: topOf(i) + 18, height })),
    xAxis: panels.map((_, gridIndex) => ({ gridIndex, show: false, min: 0, max: 'dataMax' })),
    yAxis: panels.map(({ bars }, gridIndex) => ({
      gridIndex,
      type: 'category',
      inverse: true,
      data: bars.map(({ server }) => server),
      axisLine: { show: false },
      axisLabel: { color: COLORS.text, interval: 0 },
    })),
    series: panels.map(seriesOf),
  });
  const svg = chart.renderToSVGString();
  chart.dispose();
  return `${svg}\n`;
}
