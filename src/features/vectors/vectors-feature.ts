/** The feature that saves and restores the HNSW graphs of search indexes and vector sets. It has no commands. */
import type { Feature } from '../../server/main/feature.ts';
import { CACHE_STATE, createCacheState } from './cache/cache-state.ts';
import { GraphCache } from './cache/graph-cache.ts';
import { VECTOR_SETTINGS } from './vectors-settings.ts';

declare module '../../server/main/feature.ts' {
  interface MainFeatures {
    graphCache?: GraphCache;
  }
}

declare module '../../engine/stats/info-source.ts' {
  interface FeatureContext {
    /** Indexed by CACHE_STATE. */
    graphCacheState?: Float64Array;
  }
}

const CHECK_MS = 100;

export const VECTORS: Feature = {
  isOn: () => true,
  settings: VECTOR_SETTINGS,
  settingsTitle: 'Vectors',
  info: [
    {
      name: 'vectors',
      title: 'Vectors',
      after: 'modules',
      isDefault: false,
      descriptions: {
        vector_graph_files: 'The number of saved graphs.',
        vector_graph_file_bytes: 'The total size of their files.',
        vector_graph_restored_vectors: 'The vectors whose links were restored since startup.',
        vector_graph_unsaved_changes: 'The changes to graphs that no file contains.',
        vector_graph_last_save_status: '`err` if the last attempt to save a graph failed, otherwise `ok`.',
      },
      write({ features: { graphCacheState: state = createCacheState() } }, fields) {
        fields.add('vector_graph_files', state[CACHE_STATE.files]);
        fields.add('vector_graph_file_bytes', state[CACHE_STATE.fileBytes]);
        fields.add('vector_graph_restored_vectors', state[CACHE_STATE.restoredVectors]);
        fields.add('vector_graph_unsaved_changes', state[CACHE_STATE.unsavedChanges]);
        fields.add('vector_graph_last_save_status', state[CACHE_STATE.hasFailed] === 0 ? 'ok' : 'err');
      },
    },
  ],
  main: async () => ({
    createMemory: () => ({ vectors: createCacheState() }),
    createPart(acceptor) {
      const cache = (acceptor.features.graphCache = new GraphCache(acceptor));
      return {
        tasks: [{ name: 'restore and save vector graphs', everyMs: CHECK_MS, run: () => cache.check() }],
        afterLoad: () => cache.start(),
        beforeStop: () => cache.stop(),
      };
    },
  }),
  async worker({ server, start }) {
    server.features.graphCacheState = start.features.vectors;
    return {};
  },
};
