/** The types of the paths that an index takes (`fields.ts`). */
import type { KeyPart } from '../lookups/conditions.js';

/** What may follow the name of a field of this type in a path. */
type PathEnd<Value, Depth extends readonly unknown[], IsInArray> = [NonNullable<Value>] extends [KeyPart]
  ? ''
  : NestedPathEnd<Exclude<NonNullable<Value>, KeyPart>, Depth, IsInArray>;

type NestedPathEnd<
  Value,
  Depth extends readonly unknown[],
  IsInArray,
> = Value extends readonly (infer Element)[]
  ? IsInArray extends true
    ? never
    : `[]${PathEnd<Element, Depth, true>}`
  : Value extends object
    ? `.${Paths<Value, [...Depth, unknown], IsInArray>}`
    : never;

/** The depth is bounded, because a schema may be recursive. */
type Paths<Row, Depth extends readonly unknown[], IsInArray> = Depth['length'] extends 4
  ? never
  : PathsFrom<Row, keyof Row, Depth, IsInArray> | PathsFrom<Row, LooseNames<Row>, Depth, IsInArray>;

/** The declared names of a loose object, which `keyof` merges into `string`. */
type LooseNames<Row> = string extends keyof Row
  ? keyof { [Name in keyof Row as string extends Name ? never : Name]: Name }
  : never;

type PathsFrom<Row, Name, Depth extends readonly unknown[], IsInArray> = Name extends keyof Row & string
  ? Name extends `${string}${'.' | '[]'}${string}`
    ? never
    : `${Name}${PathEnd<Row[Name], Depth, IsInArray>}`
  : never;

/** The top-level names and the paths of up to four names, such as `address.city` or `tags[]`, that lead to what an index can hold. */
export type FieldPathName<Row> = Paths<Row, [], false>;

type OwnField<Parent, Name> = Parent extends object
  ? Name extends keyof Parent
    ? Parent[Name]
    : undefined
  : undefined;

type ArrayElement<List> = List extends readonly (infer Element)[] ? Element : undefined;

/** An array may be empty, so its element may be missing. */
type Step<Parent, Name> = Name extends `${infer List}[]`
  ? ArrayElement<OwnField<Parent, List>> | undefined
  : OwnField<Parent, Name>;

type PathType<Parent, Path> = Path extends `${infer Name}.${infer Rest}`
  ? Step<Parent, Name> extends infer Child
    ? PathType<Child, Rest>
    : never
  : Step<Parent, Path> extends infer Value
    ? Value
    : never;

/** A loose row takes every path for the name of an unknown field. */
type Lookup<Row, Name> = Name extends keyof Row
  ? unknown extends Row[Name]
    ? PathType<Row, Name>
    : Row[Name]
  : PathType<Row, Name>;

// Without `infer`, the compiler expands the lookup without end when it compares tables of a generic row.
/** The type of the values that a field of a key or an index has in `Row`. */
export type FieldType<Row, Name> = Lookup<Row, Name> extends infer Value ? Value : never;
