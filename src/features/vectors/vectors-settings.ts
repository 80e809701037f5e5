/** The setting of the graph cache. */
import { type NamesOf, yesNo } from '../../config/setting.ts';

export const VECTOR_SETTINGS = [
  yesNo(
    'save-vector-graphs',
    'yes',
    'Saves the HNSW graphs of vector sets and search indexes in the directory <dbfilename>.hnsw, so that a restart need not build them again.',
    { implemented: true },
  ),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof VECTOR_SETTINGS> {}
}
