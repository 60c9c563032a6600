/**
 * Completion scripts for shells, generated from the program's own commands, options and descriptions. A script contains all
 * choices when it is loaded, so that the Tab key starts no process.
 *
 * Each script first finds the typed command (`bucket create`), then suggests what may follow it.
 */
import type { Command, Option } from 'commander';
import { ENGINES } from '../engine/engines.js';
import { REPLICATIONS } from '../keyspace/replication-kinds/index.js';
import { PRESETS } from './up/presets.js';

interface Choice {
  readonly word: string;
  readonly description: string;
  readonly isOption: boolean;
  /** Whether the option is followed by a value. */
  readonly takesValue: boolean;
  /** Possible values of the option; empty: any value. */
  readonly values: readonly string[];
}

const VALUES: Readonly<Record<string, readonly string[]>> = {
  '--engine': ENGINES,
  '--preset': Object.keys(PRESETS),
  '--replication': REPLICATIONS.map(({ name }) => name),
};

/** Returns the values of an option, from the table above or from its flags, as in `--acks <0|1|all>`. */
function listOptionValues({ long, flags }: Option): readonly string[] {
  const [, listed] = /<([^>]*\|[^>]*)>/.exec(flags) ?? [];
  return VALUES[long ?? ''] ?? listed?.split('|') ?? [];
}

const NO_OPTION = { isOption: false, takesValue: false, values: [] };

/** The completions that may follow each command, keyed by the command's words. The empty string is the program itself. */
type Choices = ReadonlyMap<string, readonly Choice[]>;

/** Shortens a description to its first clause, because completions are lists. */
function brief(text: string): string {
  return text.replace(/[;(].*$/s, '').trim();
}

function collectChoices(command: Command, words = '', found = new Map<string, readonly Choice[]>()): Choices {
  const help = command.createHelp();
  const argumentChoices = command.registeredArguments.flatMap(({ argChoices = [], description }) =>
    argChoices.map((word) => ({ ...NO_OPTION, word, description: brief(description) })),
  );
  found.set(words, [
    ...argumentChoices,
    ...help.visibleCommands(command).map((child) => ({
      ...NO_OPTION,
      word: child.name(),
      description: brief(child.description() || 'display help'),
    })),
    ...help.visibleOptions(command).map((option) => ({
      word: option.long ?? option.flags,
      description: brief(option.description),
      isOption: true,
      takesValue: option.required || option.optional,
      values: listOptionValues(option),
    })),
  ]);
  for (const child of command.commands) collectChoices(child, `${words} ${child.name()}`.trim(), found);
  return found;
}

/** Quotes a text as one word, for all three shells. */
function quote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function listCommandNames(choices: Choices): string[] {
  return [...choices.keys()].filter((words) => words !== '').map(quote);
}

/** Returns the options that have a list of values, each once, since an option means the same for every command. */
function listOptionsWithValues(choices: Choices): [string, readonly string[]][] {
  const options = [...choices.values()].flat().filter(({ values }) => values.length > 0);
  return [...new Map(options.map(({ word, values }) => [word, values]))];
}

function bashScript(choices: Choices): string {
  const cases = [...choices].map(([words, list]) => {
    const values = list.filter(({ takesValue }) => takesValue).map(({ word }) => word);
    return `    ${quote(words)}) words=${quote(list.map(({ word }) => word).join(' '))} values=${quote(` ${values.join(' ')} `)} ;;`;
  });
  const listed = listOptionsWithValues(choices).map(
    ([option, values]) => `    ${option}) words=${quote(values.join(' '))} ;;`,
  );
  return `# bash completion for quoin
_quoin() {
  local command='' words='' values='' index next previous=\${COMP_WORDS[COMP_CWORD - 1]}
  for ((index = 1; index < COMP_CWORD; index++)); do
    next="\${command:+$command }\${COMP_WORDS[index]}"
    case "$next" in
      ${listCommandNames(choices).join(' | ')}) command=$next ;;
    esac
  done
  case "$command" in
${cases.join('\n')}
  esac
  COMPREPLY=()
  # Behind an option that takes any value, and where nothing matches, files are offered.
  [[ $values == *" $previous "* ]] && case "$previous" in
${listed.join('\n')}
    *) return ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _quoin quoin
_npx_quoin() {
  [[ \${COMP_WORDS[1]} == quoin ]] || return
  COMP_WORDS=("\${COMP_WORDS[@]:1}")
  ((COMP_CWORD--))
  ((COMP_CWORD == 0)) || _quoin
}
complete -p npx &> /dev/null || complete -o default -F _npx_quoin npx
`;
}

function zshScript(choices: Choices): string {
  const formatChoices = (list: readonly Choice[]): string =>
    list.map(({ word, description }) => quote(`${word}:${description.replaceAll(':', '\\:')}`)).join(' ');
  const cases = [...choices].map(
    ([words, list]) =>
      `    ${quote(words)}) commands=(${formatChoices(list.filter(({ isOption }) => !isOption))}) options=(${formatChoices(list.filter(({ isOption }) => isOption))}) ;;`,
  );
  const listed = listOptionsWithValues(choices).map(
    ([option, values]) => `    ${option}) compadd -- ${values.join(' ')}; return ;;`,
  );
  return `#compdef quoin npx
# zsh completion for quoin, also behind npx
_quoin() {
  local command='' word='' next=''
  local -a commands options
  if [[ $words[1] == npx ]]; then
    [[ $words[2] == quoin ]] && ((CURRENT > 2)) || { _files; return }
    words=("\${(@)words[2,-1]}")
    ((CURRENT--))
  fi
  case "$words[CURRENT-1]" in
${listed.join('\n')}
  esac
  for word in "\${(@)words[2,CURRENT-1]}"; do
    next="\${command:+$command }$word"
    case "$next" in
      ${listCommandNames(choices).join(' | ')}) command=$next ;;
    esac
  done
  case "$command" in
${cases.join('\n')}
  esac
  if [[ $PREFIX == -* ]]; then
    _describe -o option options
  elif (( \${#commands} )); then
    _describe command commands
  else
    _files
  fi
}
compdef _quoin quoin npx
`;
}

function fishScript(choices: Choices): string {
  const lines = [...choices].flatMap(([words, list]) => {
    const condition = quote(`test (__quoin_command) = "${words}"`);
    return list.map(({ word, description, isOption, takesValue, values }) => {
      const value = values.length > 0 ? ` -x -a ${quote(values.join(' '))}` : takesValue ? ' -r' : '';
      const what = isOption ? `-l ${word.replace(/^--/, '')}${value}` : `-f -a ${word}`;
      return `complete -c quoin -n ${condition} ${what} -d ${quote(description)}`;
    });
  });
  return `# fish completion for quoin, also behind npx
function __quoin_command
    set -l command ''
    for word in (commandline -opc)[2..-1]
        set -l next (string trim -- "$command $word")
        if contains -- "$next" ${listCommandNames(choices).join(' ')}
            set command $next
        end
    end
    echo $command
end
${lines.join('\n')}
complete -c npx -f -n 'test (count (commandline -opc)) -gt 1; and test (commandline -opc)[2] = quoin' -a '(__fish_complete_subcommand)'
`;
}

export const SHELLS = { bash: bashScript, zsh: zshScript, fish: fishScript };

export function completionScript(shell: keyof typeof SHELLS, program: Command): string {
  return SHELLS[shell](collectChoices(program));
}
