"""Folders with generated code, and the programs that use it."""

import os
import shutil
import sys
from pathlib import Path

HERE = Path(__file__).parent
SCHEMAS = {name: HERE / f"schemas/{name}.tables" for name in ("shop", "types", "names", "least", "corners")}
# A short program ends before the optimizing compiler would pay off.
QUICK_JVM = "-XX:TieredStopAtLevel=1"


def python_project(folder, generate, schemas):
    """Its package `generated` has a module for each entry of `schemas`."""
    shutil.copytree(HERE / "python", folder, dirs_exist_ok=True)
    for name, schema in schemas.items():
        generate("python", schema, folder / f"generated/{name}.py")
    (folder / "generated/__init__.py").touch()
    return folder


def mypy(cache, *paths):
    return [sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache / "mypy", *paths]


def rust_project(folder, generate, schemas):
    """Its library `generated` has a module for each entry of `schemas`."""
    shutil.copytree(HERE / "rust", folder, dirs_exist_ok=True)
    # Cargo keeps the versions that the workspace has locked, and drops the rest.
    shutil.copy(HERE.parents[1] / "Cargo.lock", folder)
    shutil.copy(HERE.parents[1] / "rust-toolchain.toml", folder)
    for name, schema in schemas.items():
        generate("rust", schema, folder / f"{name}.rs")
    (folder / "lib.rs").write_text("#![deny(warnings)]\n" + "".join(f"pub mod {name};\n" for name in schemas))
    return folder


def cargo(run, cache, folder, *arguments):
    return run("cargo", "--quiet", *arguments, cwd=folder, env=os.environ | {"CARGO_TARGET_DIR": str(cache / "rust")})


def typescript_project(folder, generate, install, schemas):
    """It has a module for each entry of `schemas`."""
    source = HERE / "typescript"
    installed = install([source / "package.json", source / "package-lock.json"], "npm", "ci", "--no-audit", "--no-fund")
    shutil.copytree(source, folder, dirs_exist_ok=True)
    (folder / "node_modules").symlink_to(installed / "node_modules")
    for name, schema in schemas.items():
        generate("typescript", schema, folder / f"{name}.ts")
    return folder


def go_project(folder, generate, schemas):
    """Its module `generated` has a package for each entry of `schemas`."""
    shutil.copytree(HERE / "go", folder, dirs_exist_ok=True)
    for name, schema in schemas.items():
        generate("go", schema, folder / name / "queries.go", "--package", name)
    return folder


def java_classpath(folder, generate, install, run, schemas):
    """Compiles the programs and a class for each entry of `schemas`, and fails if there is a warning."""
    maven = ["mvn", "--batch-mode", "--quiet", "dependency:build-classpath", "-Dmdep.outputFile=classpath"]
    driver = (install([HERE / "java/pom.xml"], *maven) / "classpath").read_text()
    shutil.copytree(HERE / "java", folder, dirs_exist_ok=True)
    for name, schema in schemas.items():
        generate("java", schema, folder / f"{name.title().replace('_', '')}.java", "--package", "generated")
    run("javac", f"-J{QUICK_JVM}", "-Xlint:all", "-Werror", "-cp", driver, "-d", folder, *folder.glob("*.java"))
    return f"{folder}:{driver}"
