/** The value types of the sketches, without their commands. */
import { COUNT_MIN_TYPE } from './count-min/count-min-type.ts';
import { CUCKOO_TYPE } from './cuckoo/cuckoo-type.ts';
import { T_DIGEST_TYPE } from './t-digest/t-digest-type.ts';
import { TOP_K_TYPE } from './top-k/top-k-type.ts';

export const SKETCH_TYPES = [CUCKOO_TYPE, COUNT_MIN_TYPE, TOP_K_TYPE, T_DIGEST_TYPE];
