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
  : {
      [Name in keyof Row & string]: Name extends `${string}${'.' | '[]'}${string}`
        ? never
        : `${Name}${PathEnd<Row[Name], Depth, IsInArray>}`;
    }[keyof Row & string];

/** The top-level names and the paths of up to four names, such as `address.city` or `tags[]`, that lead to what an index can hold. */
export type FieldPathName<Row> = Paths<Row, [], false>;

type OwnField<Parent, Name> = Name extends keyof Parent ? Parent[Name] : undefined;

type ArrayElement<List> = List extends readonly (infer Element)[] ? Element : undefined;

/** An array may be empty, so its element may be missing. */
type Step<Parent, Name> = Name extends `${infer List}[]`
  ? ArrayElement<OwnField<Parent, List>> | undefined
  : OwnField<Parent, Name>;

type PathType<Parent, Path> = Parent extends object
  ? Path extends `${infer Name}.${infer Rest}`
    ? PathType<Step<Parent, Name>, Rest>
    : Step<Parent, Path>
  : undefined;

/** The type of the values that a field of a key or an index has in `Row`. */
export type FieldType<Row, Name> = Name extends `${string}${'.' | '[]'}${string}`
  ? Name extends keyof Row
    ? Row[Name]
    : PathType<Row, Name>
  : Row[Name & keyof Row];
