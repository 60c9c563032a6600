/**
 * The commands and categories of Redis 7 and 8 and of Valkey that Quoin may lack. Rules can name them, so that they can be copied from
 * such a server. A rule for one has no effect until a release of Quoin has the command.
 */

const NAMES: ReadonlySet<string> = new Set(
  [
    '@array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk',
    'bgrewriteaof bgsave failover lolwut migrate move psync replconf replicaof restore-asking save slaveof swapdb sync trimslots',
    'delex delifeq digest increx msetex hgetdel hgetex hsetex pfadd pfcount pfdebug pfmerge pfselftest',
    'xackdel xcfgset xdelex xidmprecord xnack',
    'arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan arseek arset',
    'vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim',
    'fcall fcall_ro function|delete function|dump function|kill function|load function|restore function|stats script|debug script|show',
    'client|capa client|import-source clusterscan cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations',
    'cluster|migrateslots cluster|migration cluster|myshardid cluster|slot-stats cluster|syncslots',
    'commandlog commandlog|get commandlog|help commandlog|len commandlog|reset',
    'hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop',
  ].flatMap((line) => line.split(' ')),
);

/** Commands of the modules that come with Redis 8, and the subcommands of DEBUG, for which Redis accepts any name. */
const FAMILIES = /^((bf|cf|cms|_?ft|json|tdigest|topk|ts)\.[a-z_]{1,32}|debug\|[a-z-]{1,40})$/;

/** `name` is in lower case, and a category begins with `@`. */
export function isRedisName(name: string): boolean {
  return NAMES.has(name) || FAMILIES.test(name);
}
