# An image with gridnode and gridctl. Build it in the root of the checkout:
#
#   docker build -f tools/examples/docker/Dockerfile -t gridnode .

FROM debian:bookworm AS build
WORKDIR /grid
# The packages come first, so that a change to the sources reuses their layers.
# tools/setup gets GCC 16 and CMake 4.4 with micromamba.
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates
COPY tools/setup tools/setup
COPY tools/dev/setup_toolchain tools/dev/choice.sh tools/dev/conda.sh tools/dev/
RUN GRID_REQUIRE_PROGRAMS=1 tools/setup --core
RUN apt-get update && apt-get install -y --no-install-recommends \
    libcli11-dev libyaml-cpp-dev libedit-dev libprotobuf-dev protobuf-compiler dpkg-dev file
COPY . .
RUN . build/env.sh && \
    cmake --preset release -DGRID_BUILD_TESTS=OFF -DGRID_BUILD_BENCH=OFF -DCMAKE_LINKER_TYPE=DEFAULT
RUN . build/env.sh && . tools/dev/jobs.sh && grid_build release gridnode gridctl
# The package lists the shared libraries that the programs need.
RUN . build/env.sh && cd build/release && cpack -D CPACK_COMPONENTS_ALL=grid-tools && \
    mv packages/grid-tools_*.deb /grid-tools.deb

FROM debian:bookworm-slim
COPY --from=build /grid-tools.deb /grid-tools.deb
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates /grid-tools.deb && \
    rm -rf /grid-tools.deb /var/lib/apt/lists/*
# A number, because Kubernetes cannot check runAsNonRoot for a name.
USER 65532:65532
EXPOSE 7420 7421
# No HEALTHCHECK, because --admin is optional. With it, use `gridctl health HOST:PORT`.
ENTRYPOINT ["gridnode"]
