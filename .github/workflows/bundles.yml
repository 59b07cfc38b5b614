# This workflow has not run on GitHub. See "Hosted workflows" in docs/development/testing.md.
name: Bundles

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {platform: linux, runner: ubuntu-24.04}
          # bin/bundle builds for Windows under Wine.
          - {platform: windows, runner: ubuntu-24.04}
          - {platform: macos, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Wine and MinGW
        if: matrix.platform == 'windows'
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends wine wine64 gcc-mingw-w64-x86-64-win32
      - run: bin/bundle ${{ matrix.platform }}
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.platform }}
          path: dist/quorate-signer-*
          if-no-files-found: error
          retention-days: 7

  self-test:
    needs: build
    # A failed build for one platform must not hide the results of the others.
    if: ${{ !cancelled() }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {platform: linux, runner: ubuntu-24.04, unpack: tar -xf, folder: Quorate Signer}
          - {platform: windows, runner: windows-2022, unpack: 7z x, folder: Quorate Signer}
          - {platform: macos, runner: macos-15, unpack: tar -xf, folder: Quorate Signer.app/Contents/MacOS}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: ${{ matrix.platform }}
      - name: Unpack the bundle and run its self-test
        shell: bash
        run: |
          ${{ matrix.unpack }} quorate-signer-*
          "./${{ matrix.folder }}/quorate-signer" self-test
