/** The GEO commands, whose locations are members of sorted sets. Their ids are from 450 to 469. */
import type { CommandDefinition } from '../definition.js';
import { geoadd, geodist, geohash, geopos } from './members.js';
import { GEO_SEARCHES } from './search.js';

/** In the order of their ids. */
export const GEO_COMMANDS: readonly CommandDefinition[] = [geoadd, geopos, geohash, geodist, ...GEO_SEARCHES];
