/** The code that a thread loads with the first index (search-call.ts). */
export { ftAggregate } from './aggregate/ft-aggregate.ts';
export { ftInfo, ftTagvals } from './commands/ft-info.ts';
export { ftSearch } from './commands/ft-search.ts';
export { createEmpty, deleteDocuments, takeChangedKeys } from './commands/index-changes.ts';
export { indexesOf } from './index/shard-indexes.ts';
