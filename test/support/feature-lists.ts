/** Plants that give a server another list of features. */
import type { Plant } from './planted-server.ts';

const LIST = 'src/features/list.ts';

export const NO_FEATURES: Plant = {
  file: LIST,
  text: 'declareFeatures([',
  replacement: 'declareFeatures(true ? [] : [',
};

/** Returns the plant that appends the feature which the module at `url` exports as `name`. */
export function withFeature(url: URL, name: string): Plant {
  return { file: LIST, text: ']);', replacement: `, (await import('${url}')).${name}]);` };
}
