/** Checked access to lists and maps. */
import { requireParameter } from "./errors.js";

export function at<T>(list: ArrayLike<T>, position: number): T {
  const item = list[position];
  requireParameter(item !== undefined, "a list is too short");
  return item;
}

export function get<T>(map: ReadonlyMap<number, T>, index: number): T {
  const item = map.get(index);
  requireParameter(item !== undefined, `participant ${index} is missing`);
  return item;
}

export const range = (count: number, first = 0) => Array.from({ length: count }, (_, step) => first + step);
export const without = (indices: number[], index: number) => indices.filter((other) => other !== index);
export const isDistinct = (values: unknown[]) => new Set(values).size === values.length;
export const isAscending = (values: number[]) => values.slice(1).every((value, k) => at(values, k) < value);

export function byIndex<T>(indices: number[], compute: (index: number) => T): Map<number, T> {
  return new Map(indices.map((index) => [index, compute(index)]));
}

/** Cache a function of an object that never changes, for as long as the object exists. */
export function memoized<Key extends object, T>(compute: (key: Key) => T): (key: Key) => T {
  const results = new WeakMap<Key, T>();
  return (key) => {
    if (!results.has(key)) results.set(key, compute(key));
    return results.get(key) as T;
  };
}
