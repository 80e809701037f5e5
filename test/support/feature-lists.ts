/** Source patches (see `Plant`) that build a server with a different list of features. */
import { type Plant, planted } from './planted-server.ts';

const LIST = 'src/features/list.ts';

const NO_FEATURES: Plant = {
  file: LIST,
  text: 'declareFeatures([',
  replacement: 'declareFeatures(true ? [] : [',
};

/**
 * Returns the start options of a server without features. SKEIN_NO_FEATURES prevents ServerProcess from passing
 * settings that belong to a feature.
 */
export function withoutFeatures() {
  return planted([NO_FEATURES], { SKEIN_NO_FEATURES: 'yes' });
}

/**
 * Returns the plant that appends the feature which the module at `url` exports as `name`, in place of the feature that
 * list.ts imports as `omitted`.
 */
export function withFeature(url: URL, name: string, omitted: string): Plant {
  const replacement = `].filter((one) => one !== ${omitted}).concat((await import('${url}')).${name}));`;
  return { file: LIST, text: ']);', replacement };
}
