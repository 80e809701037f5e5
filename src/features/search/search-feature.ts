/** The search feature, which provides indexes over hashes and JSON documents and the RediSearch commands. */
import type { Feature } from '../../server/main/feature.ts';
import { SEARCH_COMMANDS } from './search-commands.ts';
import { searchMainPart } from './search-main.ts';
import { searchPart } from './search-maintenance.ts';
import { SEARCH_SETTINGS } from './search-settings.ts';
import { SUGGESTION_COMMANDS } from './suggestions/suggestion-commands.ts';
import { SUGGESTIONS_TYPE } from './suggestions/suggestions-type.ts';

declare module '../../engine/stats/info-source.ts' {
  interface FeatureContext {
    search?: { indexCount(): number; dictionaryCount(): number };
  }
}

export const SEARCH: Feature = {
  isOn: () => true,
  module: {
    name: 'search',
    version: 21000,
    needsAllKeys: true,
    file: /^(redi|lib)search\./,
    settings: /^search[-.]/,
  },
  aclCategories: ['search'],
  commands: [...SEARCH_COMMANDS, ...SUGGESTION_COMMANDS],
  missingCommands: [
    [
      /^_ft\.|^ft\._\w+if(n?x)$|^search\.cluster/,
      'this is an internal command that only Redis servers send to each other',
    ],
    [/^ft\.(drop|add|m?get|del|profile|synadd)$/, 'Skein does not implement this search command'],
  ],
  types: [SUGGESTIONS_TYPE],
  settings: SEARCH_SETTINGS,
  settingsTitle: 'Search',
  info: [
    {
      name: 'search',
      title: 'Search',
      after: 'modules',
      isDefault: false,
      descriptions: {
        search_number_of_dictionaries: 'The number of spelling dictionaries.',
        search_number_of_indexes: 'The number of indexes.',
        search_used_memory_indexes: 'Their memory.',
        search_pending_keys: 'The changed keys that have not been indexed yet.',
      },
      write({ features, spaces }, fields) {
        const sum = (of: (index: NonNullable<(typeof spaces)[number]['index']>) => number): number =>
          spaces.reduce((total, { index }) => total + (index ? of(index) : 0), 0);
        fields.add('search_number_of_indexes', features.search?.indexCount() ?? 0);
        fields.add('search_number_of_dictionaries', features.search?.dictionaryCount() ?? 0);
        fields.bytes(
          'search_used_memory_indexes',
          sum((index) => index.arena.liveBytes()),
        );
        fields.add(
          'search_pending_keys',
          sum((index) => index.pending),
        );
      },
    },
  ],
  main: async () => ({ createPart: searchMainPart }),
  worker: async (worker) => searchPart(worker),
};
