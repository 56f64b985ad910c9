# The operator's image: docker build -t redrive .   (or buildah bud, podman build)
#
# BUILD_IMAGE needs Rust, a C compiler and make. RUN_IMAGE needs glibc, libgcc and the public CA certificates, but no shell. Pin
# both by digest for a reproducible image.
ARG BUILD_IMAGE=docker.io/library/rust:1.100.1-bookworm
ARG RUN_IMAGE=gcr.io/distroless/cc-debian12:nonroot

FROM ${BUILD_IMAGE} AS build
# cargo-auditable embeds the list of crates in each binary, where Syft and Trivy find it.
RUN cargo install cargo-auditable --locked --version 0.7.8
ARG SOURCE_DATE_EPOCH=0
WORKDIR /src
COPY Cargo.toml Cargo.lock LICENSE ./
COPY src src
COPY crates crates
# Cargo requires every member of the workspace to exist.
COPY tests tests
RUN cargo auditable build --profile image --locked --features jemalloc \
 && install -D -t /out/usr/bin target/image/redrive target/image/kubectl-redrive \
 && install -D -m 644 -t /out/usr/share/doc/redrive LICENSE \
 && find /out -exec touch --date=@${SOURCE_DATE_EPOCH} {} +

FROM ${RUN_IMAGE}
COPY --from=build /out/ /
USER 65532:65532
ENTRYPOINT ["/usr/bin/redrive"]
CMD ["run"]
