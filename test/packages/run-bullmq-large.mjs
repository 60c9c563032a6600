/** Runs the large cases of BullMQ in the bucket whose URL is the argument. Exits with 1 when one fails. */
import { Place } from './place.mjs';
import { playLargeCases } from './queues.mjs';

const place = new Place(process.argv[2], 'bullmq:large');
await playLargeCases(place);
await place.close();
process.exit(0);
