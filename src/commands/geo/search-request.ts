/** The arguments of GEOSEARCH, GEOSEARCHSTORE, and their older forms GEORADIUS and GEORADIUSBYMEMBER. */
import {
  clampToSafe,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';
import { parseScore } from '../../types/scores.js';
import type { SearchExtent } from './area.js';
import { parseLocation, parseUnit } from './arguments.js';
import type { GeoLocation } from './geohash.js';

export interface SearchForm {
  readonly name: string;
  /** What follows the key. With `options`, the centre and the extent are given as options. */
  readonly centre: 'place' | 'member' | 'options';
  /** Where a destination is named: in an option, or before the key. */
  readonly destination?: 'option' | 'first';
}

const FLAGS = ['WITHDIST', 'WITHHASH', 'WITHCOORD', 'ANY'] as const;

export interface SearchRequest {
  readonly key: Buffer;
  /** A location, or the member whose location is the centre. */
  readonly centre: GeoLocation | Buffer;
  readonly extent: SearchExtent;
  readonly unitMeters: number;
  readonly flags: ReadonlySet<(typeof FLAGS)[number]>;
  /** 1: the nearest first; -1: the farthest first; 0: as they are found. */
  readonly direction: number;
  readonly count: number;
  /** The index of the destination key among the arguments. */
  readonly storeAt: number | undefined;
  readonly storesDistances: boolean;
}

function invalid(message: string): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', message);
}

function accepted<Value>(value: Value | ErrorReply): Value {
  if (value instanceof ErrorReply) throw new CommandRejection(value);
  return value;
}

/** Its methods throw `CommandRejection`. */
class SearchReader {
  readonly #form: SearchForm;
  readonly #args: readonly Buffer[];
  #at = 0;
  #centre: GeoLocation | Buffer | undefined;
  #extent: SearchExtent | undefined;
  #unitMeters = 1;
  readonly #flags = new Set<(typeof FLAGS)[number]>();
  #direction = 0;
  #count = Number.POSITIVE_INFINITY;
  #storeAt: number | undefined;
  #storesDistances = false;

  constructor(form: SearchForm, args: readonly Buffer[]) {
    this.#form = form;
    this.#args = args;
  }

  read(): SearchRequest {
    const { centre, destination } = this.#form;
    if (destination === 'first') this.#storeAt = this.#at++;
    const key = this.#next();
    if (centre !== 'options') {
      this.#centre = centre === 'member' ? this.#next() : this.#location();
      this.#readCircle();
    }
    while (this.#at < this.#args.length)
      if (!this.#readCommonOption() && !this.#readStore() && !this.#readArea())
        throw new CommandRejection(SYNTAX_ERROR);
    return accepted(this.#request(key));
  }

  #request(key: Buffer): SearchRequest | ErrorReply {
    const { name, destination } = this.#form;
    const [centre, extent, flags, count] = [this.#centre, this.#extent, this.#flags, this.#count];
    if (this.#storeAt !== undefined && [...flags].some((flag) => flag !== 'ANY')) {
      const what = destination === 'first' ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS';
      return invalid(`${what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
    }
    if (centre === undefined)
      return invalid(`exactly one of FROMMEMBER or FROMLONLAT can be specified for ${name}`);
    if (extent === undefined)
      return invalid(`exactly one of BYRADIUS and BYBOX can be specified for ${name}`);
    const hasCount = Number.isFinite(count);
    if (flags.has('ANY') && !hasCount) return invalid('the ANY argument requires COUNT argument');
    // COUNT alone means the nearest ones.
    const direction = this.#direction === 0 && hasCount && !flags.has('ANY') ? 1 : this.#direction;
    return {
      key,
      centre,
      extent,
      flags,
      count,
      direction,
      unitMeters: this.#unitMeters,
      storeAt: this.#storeAt,
      storesDistances: this.#storesDistances,
    };
  }

  #next(): Buffer {
    const arg = this.#args[this.#at++];
    if (arg === undefined) throw new CommandRejection(SYNTAX_ERROR);
    return arg;
  }

  /** Consumes the option, and returns true, if it is the next argument and at least `values` arguments follow it. */
  #takes(option: string, values = 0): boolean {
    const isNext = this.#at + values < this.#args.length && isKeyword(this.#args[this.#at]!, option);
    if (isNext) this.#at++;
    return isNext;
  }

  #location(): GeoLocation {
    return accepted(parseLocation(this.#next(), this.#next()));
  }

  #length(what: string): number {
    return accepted(parseScore(this.#next()) ?? invalid(`need numeric ${what}`));
  }

  #readCircle(): void {
    const radius = this.#length('radius');
    if (radius < 0) throw new CommandRejection(invalid('radius cannot be negative'));
    this.#readUnit(true, radius, radius);
  }

  #readBox(): void {
    const [width, height] = [this.#length('width'), this.#length('height')];
    if (width < 0 || height < 0) throw new CommandRejection(invalid('height or width cannot be negative'));
    this.#readUnit(false, width / 2, height / 2);
  }

  #readUnit(isCircle: boolean, halfWidth: number, halfHeight: number): void {
    const meters = accepted(parseUnit(this.#next()));
    this.#unitMeters = meters;
    this.#extent = { isCircle, halfWidthMeters: halfWidth * meters, halfHeightMeters: halfHeight * meters };
  }

  // Each of these returns false when the next argument is not one of its options.

  #readCommonOption(): boolean {
    const flag = FLAGS.find((option) => this.#takes(option));
    if (flag !== undefined) this.#flags.add(flag);
    else if (this.#takes('ASC')) this.#direction = 1;
    else if (this.#takes('DESC')) this.#direction = -1;
    else if (this.#takes('COUNT', 1)) {
      this.#count = clampToSafe(accepted(parseInteger(this.#next()) ?? NOT_AN_INTEGER));
      if (this.#count <= 0) throw new CommandRejection(invalid('COUNT must be > 0'));
    } else return false;
    return true;
  }

  #readStore(): boolean {
    const { destination } = this.#form;
    const isOption = destination === 'option';
    if (destination !== undefined && this.#takes('STOREDIST', isOption ? 1 : 0)) this.#storesDistances = true;
    else if (isOption && this.#takes('STORE', 1)) this.#storesDistances = false;
    else return false;
    if (isOption) this.#storeAt = this.#at++;
    return true;
  }

  /** An option may be repeated, but not combined with its alternative. */
  #readArea(): boolean {
    if (this.#form.centre !== 'options') return false;
    const isMember = this.#centre && Buffer.isBuffer(this.#centre);
    if (isMember !== false && this.#takes('FROMMEMBER', 1)) this.#centre = this.#next();
    else if (isMember !== true && this.#takes('FROMLONLAT', 2)) this.#centre = this.#location();
    else if (this.#extent?.isCircle !== false && this.#takes('BYRADIUS', 2)) this.#readCircle();
    else if (this.#extent?.isCircle !== true && this.#takes('BYBOX', 3)) this.#readBox();
    else return false;
    return true;
  }
}

export function parseSearch(form: SearchForm, args: readonly Buffer[]): SearchRequest | ErrorReply {
  try {
    return new SearchReader(form, args).read();
  } catch (error) {
    if (error instanceof CommandRejection) return error.reply;
    throw error;
  }
}
